import { BoundedMap } from '../../../std/bounded-map.ts'
import { defineCall, handler, textBody } from '../../rpc/call.ts'
import { gather, reachableIds } from '../../rpc/gather.ts'
import type { NodeServices } from '../feature.ts'
import { type Session, sessionId } from './sessions.ts'

/** Tells every process of a node that the session with this id is over. */
const LOGGED_OUT_CALL = defineCall<string, null>({
  name: 'logged-out',
  parse: textBody,
  needsSecret: true,
  merge: () => null,
})

/** The latest logouts that a process remembers. */
const REMEMBERED_MAX = 50_000

/**
 * The sessions whose users have logged out. The browser forgets its cookie, but its WebSockets may
 * be open at any node, so all nodes in reach are told. They keep it in memory only: every user can
 * log out again and again, and must not fill the records with it.
 */
export class Logouts {
  private readonly node: Pick<NodeServices, 'calls' | 'table'>
  private readonly ids = new BoundedMap<string, null>(REMEMBERED_MAX)
  readonly handler = handler(LOGGED_OUT_CALL, (id) => this.remember(id))

  constructor(node: Pick<NodeServices, 'calls' | 'table'>) {
    this.node = node
  }

  has(session: Session): boolean {
    return this.ids.size > 0 && this.ids.has(sessionId(session))
  }

  add(session: Session): void {
    const { calls, table } = this.node
    const id = sessionId(session)
    this.remember(id)
    void gather(calls, reachableIds(table), LOGGED_OUT_CALL, id)
  }

  private remember(id: string): null {
    this.ids.set(id, null)
    return null
  }
}
