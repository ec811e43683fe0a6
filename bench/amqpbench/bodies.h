// The contents of bodies for --body. Each message takes the next bytes of a pool, so neighbouring messages differ.
// The pool is much larger than the window of a compressor, and is the same in every run.
// Its size is a prime, so that the parts of large bodies do not repeat: a broker may send and store equal parts once.
#define POOL_BYTES 8388593u
#define ORDER_BYTES_MAX 2048

static char *pool;
static size_t pool_at;

// xorshift64*, by Sebastiano Vigna.
static uint32_t pool_random(void) {
  static uint64_t x = 12345;
  x ^= x >> 12; x ^= x << 25; x ^= x >> 27;
  return x * 0x2545F4914F6CDD1Dull >> 32;
}

static char *put_uuid(char *p) {
  for (const char *f = "xxxxxxxx-xxxx-4xxx-axxx-xxxxxxxxxxxx"; *f; f++) *p++ = *f == 'x' ? "0123456789abcdef"[pool_random() % 16] : *f;
  return p;
}

// Writes an order of about 1 KiB, and returns its end. Snappy leaves about 45 % of a series of them.
static char *put_order(char *p) {
  static const char *countries[] = {"DE", "KR", "US"};
  uint32_t ms = pool_random() % 86400000, customer = pool_random() % 10000000;
  p = put_uuid(stpcpy(p, "{\"id\":\""));
  p += sprintf(p, "\",\"type\":\"order.created\",\"time\":\"2024-03-18T%02u:%02u:%02u.%03uZ\",\"customer\":{\"id\":%u,\"country\":\"%s\"},\"items\":[",
               ms / 3600000, ms / 60000 % 60, ms / 1000 % 60, ms % 1000, customer, countries[customer % 3]);
  for (int i = 0; i < 7; i++) {
    p = put_uuid(stpcpy(p, i ? ",{\"product\":\"" : "{\"product\":\""));
    uint32_t r = pool_random();
    p += sprintf(p, "\",\"quantity\":%u,\"unitPriceCents\":%u,\"currency\":\"EUR\",\"warehouse\":\"w-%u\"}", 1 + r % 9, r / 9 % 100000, r / 900000 % 40);
  }
  return stpcpy(p, "]}\n");
}

// Returns false if the kind is unknown, or there is no memory.
static bool make_pool(const char *kind) {
  bool is_json = !strcmp(kind, "json");
  if ((!is_json && strcmp(kind, "random")) || !(pool = malloc(POOL_BYTES + ORDER_BYTES_MAX))) return false;
  for (char *p = pool; p < pool + POOL_BYTES;) { if (is_json) p = put_order(p); else *p++ = pool_random(); }
  return true;
}

// Fills a body whose frames have `frame_bytes` of payload each. Between two payloads are 8 bytes of framing.
static void fill_body(uint8_t *p, size_t bytes, size_t frame_bytes) {
  for (size_t room = frame_bytes; bytes > 0;) {
    size_t n = bytes < room ? bytes : room;
    if (n > POOL_BYTES - pool_at) n = POOL_BYTES - pool_at;
    memcpy(p, pool + pool_at, n);
    pool_at = (pool_at + n) % POOL_BYTES; p += n; bytes -= n; room -= n;
    if (room == 0 && bytes > 0) { p += 8; room = frame_bytes; }
  }
}
