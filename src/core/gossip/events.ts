import type { Incarnation } from './incarnation.ts'

/**
 * Membership and key changes. Each event is emitted after the change has been applied.
 *
 *     joined ─┬─▶ upserted / deleted …          the node's keys, in write order
 *             ├─▶ unreachable ◀─▶ reachable     heartbeats stopped or resumed
 *             ├─▶ left                          the node announced its departure
 *             └─▶ expired                       removed with all its keys: dead, left long ago,
 *                                               or replaced by a newer process with that ID
 */
export type MembershipEvent =
  | ({ readonly type: 'joined'; readonly id: string; readonly address: string } & Incarnation)
  | ({ readonly type: 'left'; readonly id: string } & Incarnation)
  | { readonly type: 'reachable'; readonly id: string }
  | { readonly type: 'unreachable'; readonly id: string }
  | { readonly type: 'upserted'; readonly id: string; readonly key: string; readonly value: string }
  | { readonly type: 'deleted'; readonly id: string; readonly key: string }
  | ({ readonly type: 'expired'; readonly id: string } & Incarnation)
  /**
   * The local node incremented its incarnation, either to refute being declared dead or to
   * supersede a newer process with the same ID.
   */
  | ({ readonly type: 'reborn'; readonly id: string } & Incarnation)
  /**
   * The local node has claimed its node ID and started advertising itself. Before this event it
   * only checks for ID conflicts.
   */
  | ({ readonly type: 'claimed'; readonly id: string } & Incarnation)
  /** ID conflict: another live process is using the local node's ID or trying to claim it. */
  | {
      readonly type: 'rival'
      readonly id: string
      /** The gossip address of the other process, or '' if unknown. */
      readonly address: string
      /**
       * How the conflict is resolved: the local node waits for the ID to become free, keeps the ID,
       * or gives it up by leaving the cluster.
       */
      readonly outcome: 'waits' | 'keeps' | 'yields'
    }
  /** A packet that the local node sent to the join address `address` was looped back to it. */
  | { readonly type: 'reflected'; readonly id: string; readonly address: string }
