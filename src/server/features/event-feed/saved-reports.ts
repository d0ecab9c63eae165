import { shaped } from '../../../std/shape.ts'
import type { NodeServices } from '../feature.ts'
import { SavedState } from '../saved-state.ts'
import type { Report } from './cluster-changes.ts'

const parseSaved = shaped({ name: 'text', id: 'text' })

/** The endpoints that were reported as online, in `state_dir`: a restart does not repeat that. */
export class SavedReports {
  /** What the file had at the start. */
  loaded: readonly Report[] = []
  readonly state: SavedState

  /** `online` is undefined while the node does not report yet. */
  constructor(
    { config, events, logger }: Pick<NodeServices, 'config' | 'events' | 'logger'>,
    online: () => readonly Report[] | undefined,
  ) {
    this.state = new SavedState({
      stateDir: config.stateDir,
      name: 'online-endpoints.json',
      logger: logger.child('events'),
      content: () => ({ online: (online() ?? this.loaded).map(({ name, id }) => ({ name, id })) }),
    })
    events.subscribe(({ type }) => {
      if (type.startsWith('endpoint.')) this.state.changed()
    })
  }

  async load(): Promise<void> {
    const { online } = await this.state.load()
    this.loaded = (Array.isArray(online) ? online : [])
      .flatMap((saved) => parseSaved(saved) ?? [])
      .map(({ name, id }) => ({ kind: 'endpoint', name, type: 'endpoint.online', id }))
  }
}
