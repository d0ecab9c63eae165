import { type ProcessMemory, SAMPLE_INTERVAL_MS } from '../../memory/process-memory.ts'
import { LoopQuota } from '../loop/loop-quota.ts'

/**
 * An event-loop quota that allows one read per memory sample while the memory is nearly full.
 *
 * An HTTP/2 service may fill the windows of all its streams at once, faster than the process can
 * reset streams. Reading never stops altogether, because other requests share the connection.
 */
export class MemoryPacedQuota extends LoopQuota {
  private readonly memory: Pick<ProcessMemory, 'hasReached'>
  private mustPause = false

  constructor(memory: Pick<ProcessMemory, 'hasReached'>) {
    super()
    this.memory = memory
  }

  override get isExhausted(): boolean {
    return this.mustPause || super.isExhausted
  }

  override charge(startMs: number): void {
    super.charge(startMs)
    this.mustPause = this.memory.hasReached('refuse')
  }

  override wait(resume: () => void): void {
    if (!this.mustPause) return super.wait(resume)
    setTimeout(() => {
      this.mustPause = false
      super.wait(resume)
    }, SAMPLE_INTERVAL_MS.min)
  }
}
