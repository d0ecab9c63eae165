import { setImmediate as nextTurn, setTimeout as wait } from 'node:timers/promises'
import type { ConfigDiagnostic } from '#io/config/diagnostics/diagnostic.ts'
import { ConfigReload } from '#io/config/reload/config-reload.ts'
import type { ConfigSource, ReloadOutcome } from '#io/config/reload/config-reload.ts'
import type { ConfigOf, Section } from '#io/config/schema/section.ts'
import type { ValueSources } from '#io/config/schema/setting-values.ts'
import type { LogConfig } from '#io/log/settings.ts'
import { openLog } from '#io/log/json-logger.ts'
import type { ProcessLog } from '#io/log/json-logger.ts'
import type { Logger } from '#io/log/logger.ts'
import type { Metrics } from '#io/metrics/metrics.ts'
import { describeError } from '#std/errors.ts'
import type { CommandContext } from '#io/command/command.ts'
import { ExitCode } from '#io/command/exit-code.ts'
import { formatStatus, type ProgramStatus } from '#io/systemd/service-status.ts'
import type { StateDirLock } from './state-dir-lock.ts'
import { isInteractiveStop, type StopSignal, waitForStopSignal } from './stop-signal.ts'
import type { StopOptions } from '#io/net/loop/serving-drain.ts'

/** A long-running program (server, agent or forward) that runs until `shutdown` is called. */
export interface Program<Config> extends ProgramStatus {
  start(): Promise<unknown>
  /** Applies a changed configuration. */
  reload(config: Config, valueSources: ValueSources): void | Promise<void>
  /** Whether the program has worker processes, which it restarts to apply startup-only settings. */
  readonly hasWorkers?: boolean
  /** True while the server refuses part of the reloaded configuration. */
  readonly isReloadRefused?: boolean
  /** Called after each reload attempt. */
  onReloaded?(outcome: ReloadOutcome): void
  shutdown(options: StopOptions): Promise<void>
  /** Synchronously resets all open connections, because the process is about to exit. */
  abort(): void
  /** Resolves with a summary to print on a terminal once the program is ready. */
  formatSummary?(): Promise<string>
  /** Prints the program's state on a terminal, and keeps printing changes. */
  showScreen?(terminal: CommandContext): Promise<void>
  /** Resolves on a fatal error. */
  readonly failed?: Promise<Error>
  /** The program's metrics registry, or undefined if it exposes no metrics. */
  readonly metrics?: Metrics
}

/** How to create a program and load its configuration. */
export interface ProgramOptions<Root extends Section, Config> {
  readonly config: ConfigOf<Root>
  /** Loads the new configuration on reload. */
  readonly source: ConfigSource<Root>
  /** Converts the loaded settings into the program's configuration. */
  readonly toProgramConfig: (config: ConfigOf<Root>) => Config
  /**
   * Called when a reload is rejected. May return a configuration to apply in place of the active
   * one.
   */
  readonly onReloadRejected?: (
    activeConfig: Config,
    problems: readonly ConfigDiagnostic[],
  ) => Config | undefined
  /**
   * Creates the program. Its code is imported lazily, so that help and usage errors do not load it.
   */
  readonly create: (config: Config, logger: Logger) => Promise<Program<Config>>
  readonly context: CommandContext
}

/**
 * The settings common to the server, the agent and the forwarder, including the state directory to
 * lock.
 */
interface ProgramConfig {
  readonly log: LogConfig
  readonly stateDir?: string
}

/** Runs a program until it is stopped by a signal or fails. Resolves with the exit code. */
export async function runProgram<Root extends Section, Config extends ProgramConfig>(
  options: ProgramOptions<Root, Config>,
): Promise<number> {
  let program: Program<Config> | undefined
  const signals = {
    stopSignal: waitForStopSignal({ canReload: true, abort: () => program?.abort() }),
    onSighup: bufferSighups(),
  }
  // Wait one full event-loop iteration, so that signals received during module loading are
  // delivered.
  const earlySignal = await Promise.race([
    signals.stopSignal,
    nextTurn().then(async () => nextTurn()),
  ])
  options.context.useBestEffortOutput?.()
  const config = options.toProgramConfig(options.config)
  const log = openLog(config.log)
  let lock: StateDirLock | undefined
  try {
    const lockOrSignal =
      earlySignal ?? (await Promise.race([signals.stopSignal, lockStateDir(config, log.logger)]))
    if (typeof lockOrSignal === 'string') return exitDuringStartup(lockOrSignal, log.logger)
    lock = lockOrSignal
    program = await options.create(config, log.logger)
    const exitCodePromise = serve(program, log, options, { ...signals, lock })
    // Skip graceful shutdown if the lock is lost, since shutdown would write to a state directory
    // that now belongs to another process.
    const outcome = await Promise.race([exitCodePromise, ...(lock ? [lock.lost] : [])])
    if (outcome instanceof Error) throw outcome
    return outcome
  } finally {
    await log.close()
    lock?.release()
  }
}

/**
 * Stops SIGHUP from terminating the process. Returns a function that registers a listener and
 * replays any SIGHUP received before then.
 */
function bufferSighups(): (listener: () => void) => void {
  let wasReceived = false
  process.on('SIGHUP', () => (wasReceived = true))
  return (listener) => {
    process.on('SIGHUP', listener)
    if (wasReceived) listener()
  }
}

/**
 * Handles a signal during startup. No requests are in flight yet, so exit immediately rather than
 * wait for a possibly slow cluster join.
 */
function exitDuringStartup(signal: StopSignal, logger: Logger): number {
  logger.info('received signal during the start', { signal })
  return ExitCode.ok
}

/**
 * Locks the state directory, if there is one. Workers need no lock because they never write to it.
 */
async function lockStateDir(
  config: ProgramConfig,
  logger: Logger,
): Promise<StateDirLock | undefined> {
  const { stateDir: directory = '' } = config
  if (directory === '') return undefined
  const { StateDirLock } = await import('./state-dir-lock.ts')
  const program = isAgent(config) ? 'agent' : 'server'
  const lock = new StateDirLock({ directory, program, logger })
  await lock.acquire()
  return lock
}

/** Tells an agent from a node. A forward counts as an agent. */
function isAgent(config: object): boolean {
  return 'connect' in config
}

/**
 * The signal handlers and the state directory lock, which are set up before the program is created.
 */
interface StartupState {
  readonly stopSignal: Promise<StopSignal>
  readonly onSighup: (listener: () => void) => void
  readonly lock: StateDirLock | undefined
}

async function serve<Root extends Section, Config extends { readonly log: LogConfig }>(
  program: Program<Config>,
  log: ProcessLog,
  options: ProgramOptions<Root, Config>,
  { stopSignal, onSighup, lock }: StartupState,
): Promise<number> {
  const reloader = watchConfig(program, log, options)
  const startupPromise = program.start()
  const earlySignal = await Promise.race([stopSignal, startupPromise.then(() => undefined)])
  if (earlySignal !== undefined) return exitDuringStartup(earlySignal, log.logger)
  onSighup(() => void reloader.reload({ signal: 'SIGHUP' }))
  if (options.context.env['NOTIFY_SOCKET'] !== undefined) {
    const { notifySystemd } = await import('#io/systemd/notify-systemd.ts')
    // An agent stays ready while a previous listener or token serves in place of a refused one.
    const isPending = (): boolean =>
      !reloader.lastReloadSucceeded ||
      reloader.needsRestart ||
      (program.isReloadRefused === true && program.refusedEndpoints?.length === 0)
    void notifySystemd(
      () => formatStatus(program, isAgent(options.config) && isPending()),
      log.logger,
    )
  }
  void showSummary(program, options.context)
  // An agent whose reload was refused may have no socket left, but must wait for the next reload.
  const keepAlive = setInterval(() => {}, KEEP_ALIVE_INTERVAL_MS)
  const outcome = await Promise.race([stopSignal, ...(program.failed ? [program.failed] : [])])
  clearInterval(keepAlive)
  lock?.markStopping()
  if (outcome instanceof Error)
    log.logger.error('cannot continue', { reason: describeError(outcome) })
  else log.logger.info('received signal', { signal: outcome, ...SIGNAL_HINTS[outcome] })
  await program.shutdown({
    shouldCloseIdle: reloader.valueSources.get('grace_period') === 'default',
    // Service managers send SIGTERM both to stop and to restart. Ctrl-C is taken as a stop.
    isRestartExpected: outcome === 'SIGTERM',
    shouldRefuseNew: isInteractiveStop(outcome),
  })
  // Reloads continue during the shutdown, so that access changes apply until the exit.
  reloader.close()
  return outcome instanceof Error ? ExitCode.failure : ExitCode.ok
}

const KEEP_ALIVE_INTERVAL_MS = 3_600_000

const SIGNAL_HINTS: Partial<Record<string, object>> = {
  SIGINT: { hint: 'press Ctrl-C again to stop immediately' },
}

/**
 * Delay before printing the summary. The logger buffers briefly, and the startup logs should appear
 * first.
 */
const LOG_DELAY_MS = 50

/** Prints the summary or the screen, but only on a terminal. */
async function showSummary<Config>(
  program: Program<Config>,
  context: CommandContext,
): Promise<void> {
  if (context.columns === undefined) return
  const text = await program.formatSummary?.()
  await wait(LOG_DELAY_MS)
  if (text !== undefined) context.print(text)
  await program.showScreen?.(context)
}

/** Reloads the configuration when one of its files changes. */
function watchConfig<Root extends Section, Config extends { readonly log: LogConfig }>(
  program: Program<Config>,
  log: ProcessLog,
  { source, toProgramConfig, onReloadRejected }: ProgramOptions<Root, Config>,
): ConfigReload<Root> {
  let activeConfig = toProgramConfig(source.config)
  const target = {
    async reload(newConfig: ConfigOf<Root>, valueSources: ValueSources) {
      const config = toProgramConfig(newConfig)
      await program.reload(config, valueSources)
      activeConfig = config
      log.configure(config.log)
    },
    onRejected(problems: readonly ConfigDiagnostic[]) {
      const config = onReloadRejected?.(activeConfig, problems)
      if (config === undefined) return
      try {
        void program.reload(config, source.valueSources)
      } catch (error) {
        log.logger.error('configuration problem', { problem: describeError(error) })
      }
    },
  }
  const reloader = new ConfigReload(source, target, {
    logger: log.logger.child('config'),
    report: (outcome) => program.onReloaded?.(outcome),
    hasWorkers: program.hasWorkers,
  })
  program.metrics?.withReload({
    get lastReloadSucceeded() {
      return reloader.lastReloadSucceeded && program.isReloadRefused !== true
    },
    get lastSuccessMs() {
      return reloader.lastSuccessMs
    },
  })
  return reloader
}
