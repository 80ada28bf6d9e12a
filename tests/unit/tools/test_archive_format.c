/* test_archive_format.c: the objects, names and URLs of an archive, and an archive in a directory.
 * S3 is tested in tests/e2e/archive/test_archive_s3.py. */
#include "protocol/base/mem.h"
#include "tests/unit/tools/made_archive.h"
#include "tests/unit/unit.h"
#include "tools/backup/archive/description.h"
#include "tools/backup/archive/keyring.h"
#include "tools/backup/archive/layout.h"
#include "tools/backup/archive/object.h"
#include "tools/backup/archive/s3_sign.h"
#include "tools/backup/archive/s3_url.h"
#include "tools/backup/archive/s3_xml.h"
#include "tools/backup/archive/survey.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zstd.h>

#define KEY "9f2c41d07be85a3306c4f19d72ab58e0c3176d94fa2085be4d61c90a37e2b7f8"

static struct errmsg em;
static const struct cipher PLAIN, SECRET = {{1, 2, 3}, "0123456789abcdef", nullptr};

static struct span span_of(const struct buf *b)
{
    return (struct span){b->data, b->len};
}

static struct span text_of(const char *text)
{
    return (struct span){(const uint8_t *)text, strlen(text)};
}

/* ---- objects ---- */

static int read_object(const struct cipher *cipher, const char *name, struct span object)
{
    LOCAL_BUF(content, OBJECT_MAX);
    LOCAL_BUF(record, OBJECT_MAX);
    return object_read(cipher, name, object, &content, &record, &em);
}

static void zstd_reads_an_object_and_its_seek_table_is_right(void)
{
    LOCAL_BUF(content, OBJECT_MAX);
    LOCAL_BUF(object, OBJECT_MAX);
    LOCAL_BUF(back, OBJECT_MAX);
    made_bytes(1, 2 * ARCHIVE_FRAME + 5, &content);
    UNIT_INT(object_make(&PLAIN, "a", span_of(&content), text_of("record"), &object), 0);
    UNIT_UINT(ZSTD_decompress(buf_extend(&back, content.len), content.len, object.data, object.len),
              content.len);
    UNIT_MEM(back.data, content.data, content.len);

    static const uint32_t sizes[] = {ARCHIVE_FRAME, ARCHIVE_FRAME, 5, 0};
    const uint8_t *foot = object.data + object.len - 9, *entry = foot - 4 * 8, *at = object.data;
    UNIT_MEM(foot, "\4\0\0\0\0\xB1\xEA\x92\x8F", 9);
    for (size_t i = 0; i < 4; at += le_u32(entry), entry += 8, i++) {
        UNIT_UINT(ZSTD_findFrameCompressedSize(at, (size_t)(foot - at)), le_u32(entry));
        UNIT_UINT(le_u32(entry + 4), sizes[i]);
    }
    UNIT_MEM(at, "\x5E\x2A\x4D\x18\x29\0\0\0", 8);
}

static void every_changed_or_missing_byte_is_damage(void)
{
    for (int encrypts = 0; encrypts < 2; encrypts++) {
        const struct cipher *cipher = encrypts ? &SECRET : &PLAIN;
        LOCAL_BUF(object, OBJECT_MAX);
        UNIT_INT(object_make(cipher, "a", text_of("some content"), text_of("record"), &object), 0);
        UNIT_INT(read_object(cipher, "a", span_of(&object)), 0);
        UNIT_INT(read_object(cipher, "b", span_of(&object)), E_CORRUPT);
        for (size_t i = 0; i < object.len; i++) {
            for (unsigned bit = 1; bit < 256; bit <<= 1) {
                object.data[i] ^= (uint8_t)bit;
                UNIT_INT(read_object(cipher, "a", span_of(&object)), E_CORRUPT);
                object.data[i] ^= (uint8_t)bit;
            }
            UNIT_INT(read_object(cipher, "a", (struct span){object.data, i}), E_CORRUPT);
            UNIT_INT(
                read_object(cipher, "a", (struct span){object.data + i + 1, object.len - i - 1}),
                E_CORRUPT);
        }
    }
}

static void a_key_hides_and_authenticates(void)
{
    LOCAL_BUF(one, OBJECT_MAX);
    LOCAL_BUF(same, OBJECT_MAX);
    LOCAL_BUF(other, OBJECT_MAX);
    LOCAL_BUF(plain, OBJECT_MAX);
    UNIT_INT(object_make(&SECRET, "a", text_of("content"), text_of("record"), &one), 0);
    UNIT_INT(object_make(&SECRET, "a", text_of("content"), text_of("record"), &same), 0);
    UNIT_INT(object_make(&SECRET, "a", text_of("contend"), text_of("record"), &other), 0);
    UNIT_INT(object_make(&PLAIN, "a", text_of("content"), text_of("record"), &plain), 0);
    UNIT_MEM(one.data, same.data, one.len);
    UNIT_TRUE(memcmp(one.data, other.data, 12) != 0); /* the nonces */
    UNIT_TRUE(!memmem(one.data, one.len, "content", 7) && !memmem(one.data, one.len, "record", 6));
    UNIT_INT(read_object(&PLAIN, "a", span_of(&one)), E_DENIED);
    UNIT_INT(read_object(&SECRET, "a", span_of(&plain)), E_DENIED);

    struct cipher forger = SECRET; /* knows the id of the key */
    forger.key[31] = 1;
    buf_reset(&other);
    UNIT_INT(object_make(&forger, "a", text_of("content"), text_of("record"), &other), 0);
    UNIT_INT(read_object(&SECRET, "a", span_of(&other)), E_CORRUPT);

    buf_reset(&one);
    cipher_seal(&SECRET, "a", text_of("content"), &one);
    UNIT_TRUE(!cipher_open(&SECRET, "b", span_of(&one), &other));
    one.data[one.len - 1] ^= 1;
    UNIT_TRUE(!cipher_open(&SECRET, "a", span_of(&one), &other));
}

static int load_key(const char *text, struct cipher *cipher)
{
    LOCAL_STR(path) = mem_printf("%s/key", unit_tmpdir());
    FILE *file = fopen(path, "w");
    fputs(text, file);
    fclose(file);
    LOCAL_KEYRING(keys);
    int rv = keyring_load(path, &keys, &em);
    *cipher = keys.all[0];
    unlink(path);
    return rv;
}

static void weak_keys_are_refused(void)
{
    static const char *const weak[] = {
        "",
        "correct horse battery staple",
        KEY "00",
        &KEY[2],
        "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef",
        "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"};
    struct cipher cipher;
    for (size_t i = 0; i < sizeof weak / sizeof weak[0]; i++) {
        UNIT_INT(load_key(weak[i], &cipher), E_INVALID);
        UNIT_TRUE(strstr(em.text, "openssl rand"));
    }
    UNIT_INT(load_key(KEY "\r\n", &cipher), 0);
    UNIT_TRUE(strlen(cipher.id) == 16 && !strstr(KEY, cipher.id));
}

static void a_mariadb_state_survives_exactly(void)
{
    static const char state[] = "0-0-40,0-7-12,0-2-9,1-3-5,1-0-8";
    struct archive_file file = made_description(1, 10), back;
    UNIT_INT(gtid_set_parse(file.after, state, strlen(state), nullptr), 0);
    LOCAL_BUF(bytes, OBJECT_MAX);
    LOCAL_BUF(text, OBJECT_MAX);
    description_encode(&file, &bytes);
    for (size_t n = 0; n < bytes.len; n++) {
        UNIT_INT(description_decode((struct span){bytes.data, n}, &back, &em), E_CORRUPT);
    }
    UNIT_INT(description_decode(span_of(&bytes), &back, &em), 0);
    gtid_set_print(back.after, &text);
    UNIT_STR(buf_cstr(&text), state);
    UNIT_TRUE(!back.before);
    archive_file_free(&file);
    archive_file_free(&back);
}

/* ---- names, URLs, S3's texts ---- */

static void keys_sort_like_the_log_and_give_their_names_back(void)
{
    static const struct archive_name names[] = {{2, "..a_41 b%_\xC3\xA4_4.000001"},
                                                {2, "my_bin.999999"},
                                                {2, "my_bin.1000000"},
                                                {10, "a.1"}};
    char last[1024] = "";
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        for (enum layout_kind kind = 0; kind < LAYOUT_KINDS; kind++) {
            struct layout_object object = {kind, names[i], 8, 10}, back;
            LOCAL_STR(key) = layout_key("c", &object);
            UNIT_TRUE(layout_parse("c", key, &back) &&
                      !layout_parse("d", key, &(struct layout_object){}));
            UNIT_TRUE(back.kind == kind && layout_compare_names(&back.name, &names[i]) == 0);
            if (kind == LAYOUT_PIECE) {
                UNIT_TRUE(strcmp(last, key) < 0 && back.from == 8 && back.to == 10);
                snprintf(last, sizeof last, "%s", key);
            }
        }
    }
    UNIT_STR(last, "c/pieces/000010/0000000001-a.1/0000000000008-0000000000010.zst");
    struct layout_object object;
    UNIT_TRUE(!layout_parse("c", "c/files/000001/0000000001-.._2Fa.1.zst", &object));
}

static void urls_lead_to_the_right_host(void)
{
    static const char *const cases[][2] = {
        {"b", "b.s3.us-east-1.amazonaws.com/k"},
        {"b/p/q/?region=eu-west-1", "b.s3.eu-west-1.amazonaws.com/p/q/k"},
        {"b.c/p", "s3.us-east-1.amazonaws.com/b.c/p/k"},
        {"b/p?endpoint=http://[::1]:9000/&timeout=5", "[::1]:9000/b/p/k"},
        {"me:hush@b/p", ""},
        {"b?endpoint=https://me:hush@h", ""},
        {"b?secret=hush", ""},
        {"b?endpoint=hush", ""},
        {"host:9000/b", ""},
        {"b/../c", ""},
        {"b/a b", ""},
        {"", ""}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct s3_url url;
        LOCAL_BUF(place, 1000);
        if (s3_url_parse(cases[i][0], &url, &em) == 0) {
            s3_url_locate(&url, "k", &place, &place);
        }
        UNIT_STR(buf_cstr(&place), cases[i][1]);
        UNIT_TRUE(!strstr(em.text, "hush"));
    }
}

/* The example of a listing in the documentation of Signature Version 4. */
static void the_signature_is_that_of_aws(void)
{
    static const struct s3_credentials example = {"EXAMPLE",
                                                  "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY", ""};
    struct s3_signed request = {"GET",
                                "examplebucket.s3.amazonaws.com",
                                "us-east-1",
                                "/",
                                "max-keys=2&prefix=J",
                                .time = 1369353600};
    LOCAL_BUF(headers, 4096);
    s3_sign(&example, &request, &headers);
    UNIT_STR((const char *)headers.data + headers.len - 65,
             "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7");
}

static void note_key(void *arg, const char *key, uint64_t size)
{
    buf_printf(arg, "%s=%u ", key, (unsigned)size);
}

static void only_a_complete_page_counts(void)
{
    static const char page[] =
        "<ListBucketResult xmlns=\"x\"><Prefix>p</Prefix><KeyCount>2</KeyCount><IsTruncated>true"
        "</IsTruncated><NextContinuationToken>a&amp;&#x2B;</NextContinuationToken><Contents><Key>k"
        "</Key><Size>7</Size></Contents><CommonPrefixes><Prefix>f/</Prefix></CommonPrefixes>"
        "</ListBucketResult>";
    char next[S3_TOKEN_SIZE];
    LOCAL_BUF(keys, 100);
    UNIT_TRUE(s3_read_page(text_of(page), note_key, &keys, next));
    UNIT_STR(buf_cstr(&keys), "k=7 f/=0 ");
    UNIT_STR(next, "a&+");
    for (size_t n = 0; n < strlen(page); n++) {
        UNIT_TRUE(!s3_read_page((struct span){(const uint8_t *)page, n}, nullptr, nullptr, next));
    }
    UNIT_TRUE(!s3_read_page(
        text_of("<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>"), nullptr,
        nullptr, next));
}

/* ---- an archive in a directory ---- */

static char url[512];

static struct archive *open_new(bool creates)
{
    static unsigned count;
    struct archive *a;
    snprintf(url, sizeof url, "file://%s/%u", unit_tmpdir(), ++count);
    UNIT_REQUIRE(archive_open(&(struct archive_access){.url = url}, "c", &a, &em) == 0);
    UNIT_REQUIRE(!creates || (mkdir(url + 7, 0700) == 0 && archive_create(a, &em) == 0));
    return a;
}

static void an_unmounted_directory_is_not_an_empty_archive(void)
{
    struct archive *a = open_new(false);
    struct archive_name name = made_name(1), *names;
    struct archive_file file;
    size_t n;
    UNIT_INT(archive_create(a, &em), E_IO);
    for (int has_mount_point = 0; has_mount_point < 2; has_mount_point++) {
        UNIT_INT(archive_get_closed(a, &name, &file, &em), E_IO);
        UNIT_INT(made_put_file(a, 1, 100, &em), E_IO);
        UNIT_INT(archive_delete_note(a, "n", &em), E_IO);
        UNIT_INT(archive_list_names(a, &names, &n, &em), E_IO);
        mkdir(url + 7, 0700);
    }
    UNIT_INT(archive_create(a, &em), 0);
    UNIT_INT(archive_get_closed(a, &name, &file, &em), E_NOTFOUND);
    archive_close(a);
}

static void nothing_is_replaced_and_a_deletion_leaves_nothing(void)
{
    struct archive *a = open_new(true);
    struct archive_name name = made_name(1);
    struct archive_file file = made_description(1, 100);
    UNIT_INT(made_put_file(a, 1, 100, &em), 0);
    UNIT_INT(made_put_file(a, 1, 100, &em), 0);
    UNIT_INT(made_put_as(a, 2, &file, &em), E_CONTRADICTION);
    file.sum++;
    UNIT_INT(made_put_as(a, 1, &file, &em), E_CONTRADICTION);
    UNIT_INT(made_put_file(a, 1, 100, &em), 0);
    UNIT_INT(archive_delete_file(a, &name, &em), 0);
    UNIT_INT(archive_delete_file(a, &name, &em), 0);
    LOCAL_STR(folder) = mem_printf("%s/c", url + 7);
    UNIT_INT(rmdir(folder), 0);
    archive_file_free(&file);
    archive_close(a);
}

static int take_bytes(void *arg, struct span bytes, struct errmsg *)
{
    buf_bytes(arg, bytes.data, bytes.len);
    return 0;
}

static void an_open_file_ends_at_its_first_hole(void)
{
    struct archive *a = open_new(true);
    struct archive_name name = made_name(1);
    struct archive_file file;
    LOCAL_BUF(right, OBJECT_MAX);
    LOCAL_BUF(got, OBJECT_MAX);
    made_bytes(1, ARCHIVE_SEGMENT + 300, &right);
    made_put_piece(a, 1, ARCHIVE_SEGMENT, ARCHIVE_SEGMENT + 200, &em);
    made_put_piece(a, 1, ARCHIVE_SEGMENT + 100, ARCHIVE_SEGMENT + 300, &em);
    made_put_piece(a, 1, ARCHIVE_SEGMENT + 301, ARCHIVE_SEGMENT + 400, &em);
    UNIT_INT(archive_describe(a, &name, &file, &em), E_NOTFOUND);
    UNIT_INT(archive_put_segment(a, &name, 0, (struct span){right.data, ARCHIVE_SEGMENT}, &em), 0);
    UNIT_INT(archive_describe(a, &name, &file, &em), 0);
    UNIT_INT(archive_read(a, &file, take_bytes, &got, &em), 0);
    UNIT_REQUIRE(!file.is_closed && got.len == right.len);
    UNIT_MEM(got.data, right.data, right.len);
    archive_file_free(&file);
    archive_close(a);
}

static void files_follow_their_chain_when_log_bin_was_renamed(void)
{
    static const struct archive_name log[] = {{0, ""},           {1, "old.000007"},
                                              {1, "old.000008"}, {1, "new.000001"},
                                              {1, "old.000009"}, {2, "a.000001"}};
    struct archive *a = open_new(true);
    for (unsigned i = 1; i < 6; i++) {
        struct archive_file file = made_description(i, 100);
        file.name = log[i];
        file.previous = log[i - 1];
        file.first_time = 0;
        UNIT_INT(made_put_as(a, i, &file, &em), 0);
        archive_file_free(&file);
    }
    struct archive_name *names;
    size_t n;
    UNIT_REQUIRE(archive_list_names(a, &names, &n, &em) == 0 && n == 5);
    for (size_t i = 0; i < n; i++) {
        UNIT_STR(names[i].file, log[i + 1].file);
    }
    mem_free(names);
    archive_close(a);
}

/* Each object is sound here; they only do not fit each other. */
static void verify_finds_objects_that_do_not_fit_together(void)
{
    struct archive *a = open_new(true);
    struct archive_file files[5];
    for (unsigned i = 0; i < 5; i++) {
        files[i] = made_description(i + 1, 100);
    }
    files[0].sum++;
    UNIT_INT(gtid_set_parse(files[1].before, "0-1-11", 6, nullptr), 0);
    UNIT_INT(gtid_set_parse(files[2].before, "0-1-20,0-0-20", 13, nullptr),
             0);               /* a mark is no gap */
    files[4].previous.era = 0; /* nor is a source reset */
    gtid_set_clear(files[4].before);
    LOCAL_BUF(bytes, OBJECT_MAX);
    made_bytes(4, 100, &bytes);
    UNIT_INT(archive_put_segment(a, &files[3].name, 0, span_of(&bytes), &em), 0);
    UNIT_INT(archive_put_index(a, &files[3].name, text_of("not an index"), &em), 0);
    UNIT_INT(archive_put_closed(a, &files[3], &em), 0);
    for (unsigned i = 0; i < 5; i++) {
        UNIT_INT(made_put_as(a, i + 1, &files[i], &em), i == 3 ? E_CONTRADICTION : 0);
    }
    UNIT_INT(archive_read(a, &files[0], take_bytes, &bytes, &em), E_CORRUPT);

    LOCAL_SURVEY(s) = {.access.url = url};
    UNIT_REQUIRE(survey_verify(&s, &em) == 0 && s.n == 5 && survey_count_damages(&s) == 3);
    UNIT_TRUE(s.files[0].damages && s.files[0].damages->kind == DAMAGE_CORRUPT);
    UNIT_TRUE(s.files[1].damages && s.files[1].damages->kind == DAMAGE_GAP);
    UNIT_TRUE(s.files[3].damages && s.files[3].damages->kind == DAMAGE_CORRUPT);
    UNIT_TRUE(!s.files[2].begins_range && s.files[4].begins_range);
    for (unsigned i = 0; i < 5; i++) {
        archive_file_free(&files[i]);
    }
    archive_close(a);
}

UNIT_MAIN("archive_format", UNIT_TEST(zstd_reads_an_object_and_its_seek_table_is_right),
          UNIT_TEST(every_changed_or_missing_byte_is_damage),
          UNIT_TEST(a_key_hides_and_authenticates), UNIT_TEST(weak_keys_are_refused),
          UNIT_TEST(a_mariadb_state_survives_exactly),
          UNIT_TEST(keys_sort_like_the_log_and_give_their_names_back),
          UNIT_TEST(urls_lead_to_the_right_host), UNIT_TEST(the_signature_is_that_of_aws),
          UNIT_TEST(only_a_complete_page_counts),
          UNIT_TEST(an_unmounted_directory_is_not_an_empty_archive),
          UNIT_TEST(nothing_is_replaced_and_a_deletion_leaves_nothing),
          UNIT_TEST(an_open_file_ends_at_its_first_hole),
          UNIT_TEST(files_follow_their_chain_when_log_bin_was_renamed),
          UNIT_TEST(verify_finds_objects_that_do_not_fit_together))
