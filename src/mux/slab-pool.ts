/** A slab holds the frames of many small requests. A turn with more bytes takes several. */
const SLAB_BYTES = 64 * 1024
const FREE_SLABS_MAX = 64

/**
 * Reuses the buffers of batches. The last used one is taken first, because it is still in the
 * processor's cache.
 */
export class SlabPool {
  private readonly free: Buffer[] = []

  take(): Buffer {
    return this.free.pop() ?? Buffer.allocUnsafeSlow(SLAB_BYTES)
  }

  /** Returns a slab to the pool after its bytes were sent. */
  release(slab: Buffer): void {
    if (this.free.length < FREE_SLABS_MAX) this.free.push(slab)
  }
}
