import { PassThrough } from 'node:stream'
import { expect, test } from 'vitest'
import { EventParser } from '#sdk/admin/event-parser.ts'
import { EventStream } from '#server/admin/api/event-stream.ts'
import { EventView } from '#server/features/event-feed/event-view.ts'
import { SEED } from '../../support/runner/seed.ts'
import { RecordRun } from './records/record-run.ts'
import type { SimNode } from './records/sim-node.ts'

const IDS = ['n0', 'n1', 'n2']

/** A client of one process's event stream, which does not deduplicate. */
class Reader {
  readonly ids: string[] = []
  private readonly view: EventView
  private cursor: string | undefined
  private body: PassThrough | undefined

  constructor(node: SimNode, cursor?: string) {
    this.view = new EventView(node.log, () => false, 0)
    this.cursor = cursor
    this.connect()
  }

  connect(): void {
    if (this.body !== undefined) return
    const [body, parser, after] = [new PassThrough(), new EventParser(), this.cursor]
    this.body = body
    body.setEncoding('utf8').on('data', (text: string) => {
      for (const { id, data } of this.body === body ? parser.read(text) : []) {
        this.cursor = id ?? this.cursor
        if (data !== '') this.ids.push((JSON.parse(data) as { id: string }).id)
      }
    })
    void this.view.follow({}, { after, last: 0 }, new EventStream(body, after))
  }

  /** Returns the cursor. */
  disconnect(): string | undefined {
    this.body?.destroy()
    this.body = undefined
    return this.cursor
  }
}

test(`over 20 partitions, pauses and restarts, streams get each event of their node's log once (seed ${SEED})`, async () => {
  const run = new RecordRun(
    SEED,
    IDS.map((id) => ({ id, disk: undefined, skewMs: 0 })),
  )
  const { sim } = run
  const readers = new Map<SimNode, { open: Reader; resuming: Reader }>()
  const cursors = new Map<string, string | undefined>()
  const startAll = (): void => {
    run.startAll()
    for (const node of sim.nodes.values()) {
      if (readers.has(node)) continue
      readers.set(node, {
        open: new Reader(node),
        resuming: new Reader(node, cursors.get(node.id)),
      })
    }
  }
  /** Lets time pass while the given nodes emit events and the readers come and go. */
  const pass = async (durationMs: number, ids = IDS): Promise<void> => {
    for (let step = 0; step < 10; step++) {
      const node = sim.nodes.get(sim.pick(ids))
      if (node?.state === 'serving') run.events.emit(node)
      await sim.run(durationMs / 10)
      for (const { resuming } of readers.values()) {
        if (sim.random() < 0.5) resuming.disconnect()
        else resuming.connect()
      }
    }
  }
  /** Checks the readers of a process. `seenIds` were read from its predecessors. */
  const seenIds = new Map(IDS.map((id) => [id, new Set<string>()]))
  const finish = async (node: SimNode): Promise<void> => {
    const { open, resuming } = readers.get(node)!
    resuming.connect()
    await sim.run(0)
    const logged = node.log.all().map(({ id }) => id)
    expect(open.ids.toSorted()).toEqual(logged.toSorted())
    expect(resuming.ids).toEqual([...new Set(resuming.ids)])
    const seen = seenIds.get(node.id)!
    for (const id of resuming.ids) seen.add(id)
    expect(logged.filter((id) => !seen.has(id))).toEqual([])
    open.disconnect()
    cursors.set(node.id, resuming.disconnect())
    readers.delete(node)
  }

  startAll()
  await sim.run(8_000)
  for (let fault = 0; fault < 20; fault++) {
    const node = sim.nodes.get(sim.pick(IDS))!
    const others = IDS.filter((id) => id !== node.id)
    // The longest fault outlasts the node's membership.
    const durationMs = sim.pick([2_000, 15_000, 80_000])
    if (fault % 3 === 2) {
      run.kill(node)
      await finish(node)
    } else {
      sim.silence([node.id], others)
      sim.silence(others, [node.id])
    }
    // A paused node emits nothing, and does not notice that its peers are gone.
    if (fault % 3 === 1) node.process.pause()
    await pass(durationMs, fault % 3 === 0 ? IDS : others)
    if (fault % 3 === 1) node.process.resume()
    sim.healNetwork()
    startAll()
    await pass(15_000)
  }
  await run.heal()
  expect(sim.violation).toBeUndefined()
  for (const node of sim.members) await finish(node)
})
