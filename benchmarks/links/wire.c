// The network emulator for packet-link.ts. Forwards packets between two TUN devices, adding delay,
// jitter and packet loss.
//
// Prints a line once the devices wire0 and wire1 exist. Each line "<delay> <jitter> <loss>" on
// stdin sets the delay (ms), jitter (ms) and loss rate (0 to 1) per direction. Exits on EOF.
// Packets are never reordered, as on a radio link with link-layer retransmission.

#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#define MTU 1500
// Buffers 3 MB, which is several times the bytes in flight on the fastest link.
#define PACKETS_MAX 2048
// Each random jitter value stays in effect for a random period within this range.
#define SPELL_MIN_MS 20
#define SPELL_MAX_MS 100
// The pause between batches. Without batching, each packet would wake every process on the path.
#define PAUSE_US 2000

struct packet {
  double due_ms;
  ssize_t length;
  char bytes[MTU];
};

// One direction of the link. `packets` is a ring buffer that runs from `head` to `tail`.
struct way {
  int from, to;
  unsigned head, tail;
  double extra_ms, spell_end_ms;
  struct packet packets[PACKETS_MAX];
};

static struct way ways[2];
static double delay_ms, jitter_ms, loss;

static double now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1e3 + now.tv_nsec / 1e6;
}

static int open_tun(const char *name) {
  struct ifreq request = {.ifr_flags = IFF_TUN | IFF_NO_PI};
  snprintf(request.ifr_name, IFNAMSIZ, "%s", name);
  int tun = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
  if (tun < 0 || ioctl(tun, TUNSETIFF, &request) < 0) {
    perror("cannot make a tun device");
    exit(1);
  }
  return tun;
}

static void take(struct way *way, double now) {
  while (way->tail - way->head < PACKETS_MAX) {
    struct packet *packet = &way->packets[way->tail % PACKETS_MAX];
    packet->length = read(way->from, packet->bytes, MTU);
    if (packet->length <= 0) return;
    if (now >= way->spell_end_ms) {
      way->extra_ms = drand48() * jitter_ms;
      way->spell_end_ms = now + SPELL_MIN_MS + drand48() * (SPELL_MAX_MS - SPELL_MIN_MS);
    }
    packet->due_ms = now + delay_ms + way->extra_ms;
    if (drand48() >= loss) way->tail++;
  }
}

// Delivers all due packets. Returns the ms until the next one is due, or 1000 if none is queued.
static int deliver(struct way *way, double now) {
  for (; way->head != way->tail; way->head++) {
    struct packet *packet = &way->packets[way->head % PACKETS_MAX];
    if (packet->due_ms > now) return packet->due_ms - now;
    // Ignore write errors: the packet is dropped if the device is down.
    (void)!write(way->to, packet->bytes, packet->length);
  }
  return 1000;
}

int main(void) {
  ways[0].from = ways[1].to = open_tun("wire0");
  ways[1].from = ways[0].to = open_tun("wire1");
  struct pollfd inputs[] = {{ways[0].from, POLLIN, 0}, {ways[1].from, POLLIN, 0}, {0, POLLIN, 0}};
  srand48(getpid());
  // Raise the priority, so that the processes under test do not delay the emulated link.
  setpriority(PRIO_PROCESS, 0, -10);
  // Disable stdin buffering, because poll cannot see a line that stdio has already buffered.
  setbuf(stdin, NULL);
  puts("ready");
  fflush(stdout);

  for (;;) {
    double now = now_ms();
    take(&ways[0], now);
    take(&ways[1], now);
    int there_ms = deliver(&ways[0], now), back_ms = deliver(&ways[1], now);
    usleep(PAUSE_US);
    poll(inputs, 3, there_ms < back_ms ? there_ms : back_ms);
    if (inputs[2].revents) {
      char line[100];
      if (!fgets(line, sizeof line, stdin)) return 0;
      sscanf(line, "%lf %lf %lf", &delay_ms, &jitter_ms, &loss);
    }
  }
}
