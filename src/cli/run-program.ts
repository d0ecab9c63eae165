import { setImmediate as nextTurn, setTimeout as wait } from 'node:timers/promises'
import type { ConfigDiagnostic } from '../config/diagnostics/diagnostic.ts'
import { ConfigReload } from '../config/reload/config-reload.ts'
import type { ConfigSource, ReloadOutcome } from '../config/reload/config-reload.ts'
import type { ConfigOf, Section } from '../config/schema/section.ts'
import type { ValueSources } from '../config/schema/settled-values.ts'
import type { LogConfig } from '../log/settings.ts'
import { openLog } from '../log/json-logger.ts'
import type { ProgramLog } from '../log/json-logger.ts'
import type { Logger } from '../log/logger.ts'
import type { Metrics } from '../metrics/metrics.ts'
import { describeError } from '../std/errors.ts'
import type { CommandContext } from './command.ts'
import { ExitCode } from './exit-code.ts'
import { fitHeapToContainer } from './heap-limit.ts'
import type { StateDirLock } from './state-dir-lock.ts'
import { type StopSignal, stopSignal } from './stop-signal.ts'

/** A program that runs until `shutdown` is called: a server, an agent or a forward. */
export interface Program<Config> {
  start(): Promise<unknown>
  /** Applies a changed configuration. */
  reload(config: Config, valueSources: ValueSources): void | Promise<void>
  /** The program replaces its worker processes for settings that act at their start. */
  readonly hasWorkers?: boolean
  /** Called after each attempt to apply a changed configuration file. */
  reloaded?(outcome: ReloadOutcome): void
  shutdown(): Promise<void>
  /** False while a started program cannot serve, as an agent without a tunnel. */
  readonly isReady?: boolean
  /** Resolves with text for the user of a terminal when the program serves. */
  summary?(): Promise<string>
  /** Resolves when an error makes it impossible for the program to continue. */
  readonly failed?: Promise<Error>
  /** Left out by a program that serves none. */
  readonly metrics?: Metrics
}

/** A program and the source of its configuration. */
export interface ProgramOptions<Root extends Section, Config> {
  readonly config: ConfigOf<Root>
  /** Loads the changed configuration at a reload. */
  readonly source: ConfigSource<Root>
  /** Converts the loaded settings into the program's configuration. */
  readonly read: (config: ConfigOf<Root>) => Config
  /** What takes the place of the configuration in force after a refused reload, if anything. */
  readonly ifRefused?: (
    inForce: Config,
    problems: readonly ConfigDiagnostic[],
  ) => Config | undefined
  /** Imports the code of the program, which help and a wrong command line do not need. */
  readonly create: (config: Config, logger: Logger) => Promise<Program<Config>>
  readonly context: CommandContext
}

/** The settings that every program has, and the directory that it alone may use. */
interface ProgramConfig {
  readonly log: LogConfig
  readonly stateDir?: string
}

/** Runs a program until a signal ends it or it fails; resolves with the exit code. */
export async function runProgram<Root extends Section, Config extends ProgramConfig>(
  options: ProgramOptions<Root, Config>,
): Promise<number> {
  const signals = { stopping: stopSignal(), onHangUp: heldHangUps() }
  // Signals that came while the program was loaded arrive in the next whole turn of the event loop.
  // A restart for the heap would lose them.
  const early = await Promise.race([signals.stopping, nextTurn().then(async () => nextTurn())])
  if (early === undefined) fitHeapToContainer()
  const config = options.read(options.config)
  const log = openLog(config.log)
  let lock: StateDirLock | undefined
  try {
    const locked = early ?? (await Promise.race([signals.stopping, lockOf(config, log.logger)]))
    if (typeof locked === 'string') return endEarly(locked, log.logger)
    lock = locked
    const program = await options.create(config, log.logger)
    const served = serve(program, log, options, { ...signals, lock })
    // No graceful stop follows a lost lock: it would write into the directory of another process.
    const end = await Promise.race([served, ...(lock ? [lock.lost] : [])])
    if (end instanceof Error) throw end
    return end
  } finally {
    await log.close()
    lock?.release()
  }
}

/** Keeps SIGHUP from ending the process. The listener also gets one that came before it. */
function heldHangUps(): (listener: () => void) => void {
  let hasCome = false
  process.on('SIGHUP', () => (hasCome = true))
  return (listener) => {
    process.on('SIGHUP', listener)
    if (hasCome) listener()
  }
}

/** No request is in flight yet, so the program ends at once. Joining a cluster can take long. */
function endEarly(signal: StopSignal, logger: Logger): number {
  logger.info('received signal during the start', { signal })
  return ExitCode.ok
}

/** Workers need no lock of their own: they never write to the directory. */
async function lockOf(config: ProgramConfig, logger: Logger): Promise<StateDirLock | undefined> {
  const { stateDir: folder = '' } = config
  if (folder === '') return undefined
  const { StateDirLock } = await import('./state-dir-lock.ts')
  const program = 'listeners' in config ? 'agent' : 'server'
  const lock = new StateDirLock({ folder, program, logger })
  await lock.acquire()
  return lock
}

/** What a program has from before it was created. */
interface Held {
  readonly stopping: Promise<StopSignal>
  readonly onHangUp: (listener: () => void) => void
  readonly lock: StateDirLock | undefined
}

async function serve<Root extends Section, Config extends { readonly log: LogConfig }>(
  program: Program<Config>,
  log: ProgramLog,
  options: ProgramOptions<Root, Config>,
  { stopping, onHangUp, lock }: Held,
): Promise<number> {
  const reloading = watchConfig(program, log, options)
  const started = program.start()
  const early = await Promise.race([stopping, started.then(() => undefined)])
  if (early !== undefined) return endEarly(early, log.logger)
  onHangUp(() => void reloading.reload({ signal: 'SIGHUP' }))
  if (options.context.env['NOTIFY_SOCKET'] !== undefined) {
    const { notifySystemd } = await import('./notify-systemd.ts')
    void notifySystemd(() => program.isReady ?? true, log.logger)
  }
  void showSummary(program, options.context)
  const end = await Promise.race([stopping, ...(program.failed ? [program.failed] : [])])
  reloading.close()
  lock?.stopping()
  if (end instanceof Error) log.logger.error('cannot continue', { reason: describeError(end) })
  else log.logger.info('received signal', { signal: end, ...HINTS[end] })
  await program.shutdown()
  return end instanceof Error ? ExitCode.failure : ExitCode.ok
}

const HINTS: Partial<Record<string, object>> = {
  SIGINT: { hint: 'press Ctrl-C again to stop at once' },
}

/** The log gathers lines for a moment; those of the start belong above the summary. */
const LOG_DELAY_MS = 50

/** Prints the summary on a terminal only: elsewhere the log has the same facts. */
async function showSummary<Config>(
  program: Program<Config>,
  context: CommandContext,
): Promise<void> {
  const text = context.columns === undefined ? undefined : await program.summary?.()
  if (text === undefined) return
  await wait(LOG_DELAY_MS)
  context.print(text)
}

/** Reloads the configuration when one of its files changes. */
function watchConfig<Root extends Section, Config extends { readonly log: LogConfig }>(
  program: Program<Config>,
  log: ProgramLog,
  { source, read, ifRefused }: ProgramOptions<Root, Config>,
): ConfigReload<Root> {
  let inForce = read(source.config)
  const target = {
    async reload(changed: ConfigOf<Root>, valueSources: ValueSources) {
      const config = read(changed)
      await program.reload(config, valueSources)
      inForce = config
      log.configure(config.log)
    },
    refused(problems: readonly ConfigDiagnostic[]) {
      const config = ifRefused?.(inForce, problems)
      if (config !== undefined) void program.reload(config, source.valueSources)
    },
  }
  const reloading = new ConfigReload(source, target, {
    logger: log.logger.child('config'),
    report: (outcome) => program.reloaded?.(outcome),
    hasWorkers: program.hasWorkers,
  })
  program.metrics?.withReload(reloading)
  return reloading
}
