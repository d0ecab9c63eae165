import type { Entry } from '#core/gossip/entry.ts'
import type { SimProcess } from './sim-process.ts'

/** All changes of one incarnation in order: change v is at index v - 1. */
export interface History {
  readonly changes: Entry[]
  /** Versions of each key's changes, oldest first. */
  readonly versionsByKey: Map<string, number[]>
}

/** The real histories of all nodes, with which copies are compared. */
export class Histories {
  private readonly byIncarnation = new Map<string, History>()

  of(id: string, generation: number): History | undefined {
    return this.byIncarnation.get(`${id}@${generation}`)
  }

  /** Records the changes of the owner since the last call. */
  record(process: SimProcess): void {
    const { self } = process.gossiper.cluster
    const name = `${self.id}@${self.generation}`
    const history = this.byIncarnation.get(name) ?? { changes: [], versionsByKey: new Map() }
    this.byIncarnation.set(name, history)
    if (self.state.version === history.changes.length) return
    for (const entry of self.state.entriesAfter(history.changes.length)) {
      history.changes[entry.version - 1] = entry
      const versions = history.versionsByKey.get(entry.key) ?? []
      history.versionsByKey.set(entry.key, versions)
      versions.push(entry.version)
    }
  }
}
