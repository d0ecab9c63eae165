import type { ServingDrainLimits } from '#io/net/loop/serving-drain.ts'

/** Options for draining a node or worker. */
export interface ShutdownOptions {
  /** Whether there are other nodes that listeners can reconnect to. */
  readonly hasOthers: boolean
  /**
   * True if only this worker is shutting down. Listeners can then reconnect to the node's other
   * workers.
   */
  readonly isWorker?: boolean
  /** Time allowed for in-flight requests to finish. */
  readonly withinMs: number
}

/**
 * The steps that drain a node or a worker:
 *
 *     startDraining ──▶ migrateListeners ──▶ finishRequests ──▶ drainTunnels ──▶ close
 *
 * A node without an active peer first calls `waitForExistingWork` and `startFinalDrain` (see
 * NodeShutdown). The primary process calls the same steps on its workers by IPC, so a renamed step
 * needs an entry in WIRE_NAMES.
 */
export interface DrainSteps {
  /** Waits for the requests and connections now in flight, while new ones are still served. */
  waitForExistingWork(limits: ServingDrainLimits): Promise<void>
  /** Closes long-lived connections, and tells listeners to redial quickly. */
  startFinalDrain(): void
  /**
   * Starts draining. Clients and listeners are told to reconnect to other nodes, but existing
   * traffic is still served.
   */
  startDraining(): void
  /** Cancels draining: new connections are served again. */
  stopDraining(): void
  /** Asks listeners that support make-before-break to open their replacement tunnel now. */
  migrateListeners(options: ShutdownOptions): void
  /** Stops accepting clients. Resolves when all in-flight requests have completed. */
  finishRequests(): Promise<void>
  /**
   * Asks listeners to disconnect and reconnect to another node. Resolves when all tunnels have
   * closed.
   */
  drainTunnels(options: ShutdownOptions): Promise<void>
  /** Aborts all in-flight requests and streams. */
  abort(): void
  /**
   * Waits for all in-flight requests, including those relayed from other nodes, and closes the
   * upstream port.
   */
  close(): Promise<void>
}
