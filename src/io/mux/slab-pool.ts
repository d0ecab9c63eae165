/**
 * Slab size. One slab fits the frames of many small requests; a larger batch uses several slabs.
 */
const SLAB_BYTES = 64 * 1024
const FREE_SLABS_MAX = 64

/**
 * A pool of batch buffers. It is LIFO, because the most recently used buffer is still in the CPU
 * cache.
 */
export class SlabPool {
  private readonly freeSlabs: Buffer[] = []
  readonly slabBytes: number

  constructor(slabBytes = SLAB_BYTES) {
    this.slabBytes = slabBytes
  }

  take(): Buffer {
    return this.freeSlabs.pop() ?? Buffer.allocUnsafeSlow(this.slabBytes)
  }

  /** Returns a slab to the pool after its bytes were sent. */
  release(slab: Buffer): void {
    if (this.freeSlabs.length < FREE_SLABS_MAX) this.freeSlabs.push(slab)
  }
}
