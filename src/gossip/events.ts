import type { Incarnation } from './incarnation.ts'

/**
 * Membership and key changes. Each event is emitted after the change has been applied.
 *
 *     joined ─┬─▶ upserted / deleted …          the node's keys, in the order it wrote them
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
   * The local node moved to a new incarnation, because it was declared dead or learned of a newer
   * process with its ID.
   */
  | ({ readonly type: 'reborn'; readonly id: string } & Incarnation)
  /**
   * The local node claimed its ID and now advertises itself. Until then it only probes whether the
   * ID is free.
   */
  | ({ readonly type: 'claimed'; readonly id: string } & Incarnation)
  /** ID conflict: another live process is using the local node's ID or trying to claim it. */
  | {
      readonly type: 'rival'
      readonly id: string
      /** The gossip address of the other process, or '' if unknown. */
      readonly address: string
      /**
       * Whether the local node is waiting for the ID, keeps it, or has left the cluster to give it
       * up.
       */
      readonly outcome: 'waits' | 'keeps' | 'yields'
    }
  /** A packet that the local node sent to the join address `address` was looped back to it. */
  | { readonly type: 'reflected'; readonly id: string; readonly address: string }
