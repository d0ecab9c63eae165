import { BoundedMap } from '#std/bounded-map.ts'
import { defineCall, createCallHandler, parseTextBody } from '../../cluster/rpc/call.ts'
import { gather, reachableIds } from '../../cluster/rpc/gather.ts'
import type { NodeServices } from '../feature.ts'
import { type Session, getSessionId } from './sessions.ts'

/** RPC that notifies every process of a node that the session with this ID has logged out. */
const LOGGED_OUT_CALL = defineCall<string, null>({
  name: 'logged-out',
  parse: parseTextBody,
  needsSecret: true,
  merge: () => null,
})

/** The maximum number of logged-out session IDs that a process keeps. */
const LOGOUTS_MAX = 50_000

/**
 * Tracks logged-out sessions. The browser deletes its cookie, but may still have WebSockets open on
 * any node, so all reachable nodes are notified. Logouts are kept in memory only, because any user
 * could otherwise fill the replicated record store by logging out repeatedly.
 */
export class LoggedOutSessions {
  private readonly node: Pick<NodeServices, 'calls' | 'table'>
  private readonly ids = new BoundedMap<string, null>(LOGOUTS_MAX)
  readonly handler = createCallHandler(LOGGED_OUT_CALL, (id) => this.recordLogout(id))

  constructor(node: Pick<NodeServices, 'calls' | 'table'>) {
    this.node = node
  }

  has(session: Session): boolean {
    return this.ids.size > 0 && this.ids.has(getSessionId(session))
  }

  add(session: Session): void {
    const { calls, table } = this.node
    const id = getSessionId(session)
    this.recordLogout(id)
    void gather(calls, reachableIds(table), LOGGED_OUT_CALL, id)
  }

  private recordLogout(id: string): null {
    this.ids.set(id, null)
    return null
  }
}
