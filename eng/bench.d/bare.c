// The contender "bare" of eng/bench cluster --ram: only the work that qublk's protocol requires for each
// write. Three processes each checksum a write and put it into an image; it travels to two of them over TCP
// with AES-128-GCM; the client's answer waits for one of the two. Everything is batched, no payload is copied
// in user space, and every wait polls first.
//
// It shows what a host allows, and stores nothing safely: it has no metadata, recovery, syncs or secret keys.
//
// Usage: bare SOCKET IMAGE1 IMAGE2 IMAGE3
#define _GNU_SOURCE
#include <endian.h>
#include <err.h>
#include <fcntl.h>
#include <isa-l/crc.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/evp.h>
#include <poll.h>
#include <sched.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#define CHECK(condition) ((condition) ? (void)0 : errx(1, "line %d: %s", __LINE__, #condition))
#define PACKED __attribute__((packed))

enum { PEERS = 2, MAX_DEPTH = 1024, MAX_PAYLOAD = 1 << 20, ROOM = 2 << 20, BATCH = 256 << 10, TAG = 16 };
enum { POLL_NS = 200000 };
enum { NBD_READ, NBD_WRITE, NBD_DISCONNECT, NBD_FLUSH };

// NBD's heads. Between the processes, a request has its payload's checksum in place of the magic number.
struct PACKED request { uint32_t magic; uint16_t flags, command; uint64_t cookie, offset; uint32_t length; };
struct PACKED reply { uint32_t magic, error; uint64_t cookie; };

struct cipher { EVP_CIPHER_CTX *context; uint64_t nonce[2]; };

// A connection. Between the processes it carries records: a length, the ciphertext and its tag.
struct link {
    int socket;
    size_t taken, received, wanted, unsent;
    struct cipher sealing, opening;
    uint8_t input[ROOM], output[ROOM];
};

static struct link client, peers[PEERS];
static int image;
static uint64_t cookies[MAX_DEPTH], begun, answered;

static int64_t now_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000000000L + now.tv_nsec;
}

static void await_input(struct pollfd *sockets, int count)
{
    for (int64_t until = now_ns() + POLL_NS; poll(sockets, count, now_ns() < until ? 0 : -1) <= 0;)
        sched_yield();
}

// Receives the rest of an incomplete message and no more, so that nothing has to move; otherwise a batch.
static bool receive(struct link *link)
{
    if (link->taken == link->received)
        link->taken = link->received = 0;
    size_t most = link->received ? link->taken + link->wanted - link->received : BATCH;
    CHECK(link->received + most <= ROOM);
    ssize_t count = recv(link->socket, link->input + link->received, most, 0);
    link->received += count > 0 ? count : 0;
    return count > 0;
}

// The next bytes of the input; null if they have not all arrived.
static void *peek(struct link *link, size_t length)
{
    link->wanted = length;
    return link->received - link->taken >= length ? link->input + link->taken : NULL;
}

// A connection that has ended shows at the next receive.
static void flush(struct link *link)
{
    if (link->unsent)
        send(link->socket, link->output, link->unsent, MSG_NOSIGNAL);
    link->unsent = 0;
}

static void *append(struct link *link, size_t length)
{
    CHECK((link->unsent += length) <= ROOM);
    return link->output + link->unsent - length;
}

static void begin_record(struct cipher *cipher, bool seals)
{
    static const uint8_t key[16];
    if (!cipher->context)
        CHECK(EVP_CipherInit_ex(cipher->context = EVP_CIPHER_CTX_new(), EVP_aes_128_gcm(), NULL, key, NULL, seals));
    cipher->nonce[0]++;
    CHECK(EVP_CipherInit_ex(cipher->context, NULL, NULL, NULL, (uint8_t *)cipher->nonce, seals));
}

static void send_record(struct link *link, const void *plain, int length)
{
    begin_record(&link->sealing, true);
    EVP_CIPHER_CTX *context = link->sealing.context;
    memcpy(append(link, sizeof length), &length, sizeof length);
    uint8_t *text = append(link, length), *tag = append(link, TAG);
    int done;
    CHECK(EVP_CipherUpdate(context, text, &done, plain, length) && EVP_CipherFinal_ex(context, tag, &done));
    CHECK(EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_GCM_GET_TAG, TAG, tag));
    flush(link);
}

// Decrypts the next record in place; null if it has not all arrived.
static uint8_t *take_record(struct link *link, int *length)
{
    uint8_t *record = peek(link, sizeof *length);
    if (!record)
        return NULL;
    memcpy(length, record, sizeof *length);
    if (!peek(link, sizeof *length + *length + TAG))
        return NULL;
    link->taken += link->wanted;
    begin_record(&link->opening, false);
    EVP_CIPHER_CTX *context = link->opening.context;
    uint8_t *text = record + sizeof *length, *tag = text + *length;
    int done;
    CHECK(EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_GCM_SET_TAG, TAG, tag));
    CHECK(EVP_CipherUpdate(context, text, &done, text, *length) && EVP_CipherFinal_ex(context, tag, &done));
    return text;
}

static ssize_t payload_of(const struct request *request)
{
    return be16toh(request->command) == NBD_WRITE ? be32toh(request->length) : 0;
}

static uint32_t checksum_of(struct request *request)
{
    return crc32_iscsi((uint8_t *)(request + 1), payload_of(request), ~0u);
}

// Writes a batch into the image, and returns the number of its requests.
static int apply(uint8_t *batch, int length, bool verifies)
{
    int count = 0;
    for (uint8_t *at = batch; at < batch + length; count++) {
        struct request *request = (void *)at;
        ssize_t payload = payload_of(request);
        CHECK(!verifies || request->magic == checksum_of(request));
        CHECK(!payload || pwrite(image, request + 1, payload, be64toh(request->offset)) == payload);
        at += sizeof *request + payload;
    }
    return count;
}

static void serve_writer(struct link *writer)
{
    uint64_t applied = 0, told = 0;
    for (struct pollfd input = { writer->socket, POLLIN, 0 }; await_input(&input, 1), receive(writer);) {
        int length;
        for (uint8_t *batch; (batch = take_record(writer, &length));)
            applied += apply(batch, length, true);
        if (applied > told)
            send_record(writer, &applied, sizeof applied);
        told = applied;
    }
}

static void answer(uint64_t cookie)
{
    *(struct reply *)append(&client, sizeof(struct reply)) = (struct reply){ htobe32(0x67446698), 0, cookie };
}

static void answer_read(const struct request *request)
{
    ssize_t length = be32toh(request->length);
    answer(request->cookie);
    CHECK(pread(image, append(&client, length), length, be64toh(request->offset)) == length);
    if (client.unsent >= BATCH)
        flush(&client);
}

static void replicate(uint8_t *batch, int length)
{
    for (int i = 0; i < PEERS && length; i++)
        send_record(&peers[i], batch, length);
    apply(batch, length, false);
}

// Returns whether the client stays.
static bool take_requests(void)
{
    bool stays = receive(&client);
    size_t first = client.taken;
    struct request *request;
    while (stays && (request = peek(&client, sizeof *request)) &&
           peek(&client, sizeof *request + payload_of(request))) {
        int command = be16toh(request->command);
        CHECK(command <= NBD_FLUSH && be32toh(request->length) <= MAX_PAYLOAD && begun - answered < MAX_DEPTH);
        if (command == NBD_WRITE || command == NBD_FLUSH) {
            request->magic = checksum_of(request);
            cookies[begun++ % MAX_DEPTH] = request->cookie;
        } else {
            replicate(client.input + first, client.taken - first);
            first = client.taken + client.wanted;
            if ((stays = command == NBD_READ))
                answer_read(request);
        }
        client.taken += client.wanted;
    }
    replicate(client.input + first, client.taken - first);
    return stays;
}

static void take_answers(struct link *peer)
{
    CHECK(receive(peer));
    int length;
    for (uint8_t *record; (record = take_record(peer, &length));) {
        uint64_t applied;
        for (memcpy(&applied, record, sizeof applied); answered < applied; answered++)
            answer(cookies[answered % MAX_DEPTH]);
    }
}

static void serve_client(void)
{
    // The oldstyle handshake, which has no options. The flags say that it can flush.
    struct PACKED { char name[8]; uint64_t magic, size; uint32_t flags; char zeros[124]; } greeting = {
        .magic = htobe64(0x420281861253), .size = htobe64(lseek(image, 0, SEEK_END)), .flags = htobe32(1 | 4),
    };
    memcpy(greeting.name, "NBDMAGIC", sizeof greeting.name);
    client.taken = client.received = client.unsent = 0;
    answered = begun;
    memcpy(append(&client, sizeof greeting), &greeting, sizeof greeting);
    struct pollfd inputs[] = {
        { peers[0].socket, POLLIN, 0 }, { peers[1].socket, POLLIN, 0 }, { client.socket, POLLIN, 0 },
    };
    do {
        flush(&client);
        await_input(inputs, PEERS + 1);
        for (int i = 0; i < PEERS; i++)
            if (inputs[i].revents)
                take_answers(&peers[i]);
        flush(&client);
    } while (!inputs[PEERS].revents || take_requests());
}

static int listen_at(void *address, socklen_t length)
{
    int listener = socket(((struct sockaddr *)address)->sa_family, SOCK_STREAM, 0);
    CHECK(bind(listener, address, length) == 0 && listen(listener, 8) == 0);
    CHECK(getsockname(listener, address, &length) == 0);
    return listener;
}

// The peer ends with its connection. Like a daemon, it has a session of its own.
static void start_peer(struct link *peer, const char *path)
{
    struct sockaddr_in address = { .sin_family = AF_INET, .sin_addr = { htobe32(INADDR_LOOPBACK) } };
    int listener = listen_at(&address, sizeof address), near = socket(AF_INET, SOCK_STREAM, 0);
    CHECK(connect(near, (void *)&address, sizeof address) == 0);
    int far = accept(listener, NULL, NULL);
    close(listener);
    pid_t child = fork();
    CHECK(child >= 0);
    close(child ? far : near);
    peer->socket = child ? near : far;
    CHECK(setsockopt(peer->socket, IPPROTO_TCP, TCP_NODELAY, &(int){ 1 }, sizeof(int)) == 0);
    if (child == 0) {
        setsid();
        CHECK((image = open(path, O_RDWR)) >= 0);
        serve_writer(peer);
        _exit(0);
    }
}

int main(int count, char **arguments)
{
    struct sockaddr_un address = { .sun_family = AF_UNIX };
    if (count != 3 + PEERS || strlen(arguments[1]) >= sizeof address.sun_path)
        errx(2, "usage: bare SOCKET IMAGE1 IMAGE2 IMAGE3");
    for (int i = 0; i < PEERS; i++)
        start_peer(&peers[i], arguments[3 + i]);
    setsid();
    CHECK((image = open(arguments[2], O_RDWR)) >= 0);
    strcpy(address.sun_path, arguments[1]);
    for (int listener = listen_at(&address, sizeof address);; close(client.socket)) {
        CHECK((client.socket = accept(listener, NULL, NULL)) >= 0);
        CHECK(setsockopt(client.socket, SOL_SOCKET, SO_SNDBUF, &(int){ MAX_PAYLOAD }, sizeof(int)) == 0);
        serve_client();
    }
}
