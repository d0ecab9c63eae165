import assert from 'node:assert/strict'
import { CLIENTS, isAnswered } from './clients.ts'
import { PacedTransfers } from './paced-transfers.ts'
import { Testbed } from './testbed.ts'

const PROBE_INTERVAL_MS = 100
const FINISH_TIMEOUT_MS = 120_000
/** How many idle connections or tunnels are dialled at a time. */
const DIAL_CONCURRENCY = 100

const SAMPLE_INTERVAL_MS = 20
const RECOVERY_TIMEOUT_MS = 10_000
const FLEET = { tunnel: 1_500, quietWebSocket: 600 }

/**
 * Starts `count` clients at `rate` per second, keeps them slow for `holdMs`, and then lets them
 * finish. Without a rate, each dial waits for an earlier one. Probes go to another endpoint. With
 * `hasFleet`, quiet connections stay open throughout, and a burst of another kind follows.
 */
export async function runScenario(command, scenario) {
  const bed = new Testbed(command, new PacedTransfers())
  const timer = setInterval(
    () => bed.programs.forEach(({ group }) => group.sample()),
    SAMPLE_INTERVAL_MS,
  )
  try {
    await bed.start(scenario)
    if (scenario.hasFleet) await startFleet(bed)
    const result = await runBurst(bed, scenario)
    if (scenario.hasFleet) {
      const client = scenario.client === 'upload' ? 'download' : 'upload'
      const second = await runBurst(bed, { client, count: 1_000, rate: 500, holdMs: 2_000 })
      for (const name of ['damaged', 'hung']) result.outcomes[name] ??= second.outcomes[name]
      result.recoveryMs = Math.max(result.recoveryMs, second.recoveryMs)
    }
    return {
      ...result,
      lostFleetCount: [...bed.fleet].filter(({ destroyed }) => destroyed).length,
      deadPrograms: bed.deadPrograms,
      memory: bed.programs.map(
        ({ name, group }) => `${String(name)} ${group.peakMib} (${group.socketMib})`,
      ),
    }
  } finally {
    clearInterval(timer)
    await bed.stop()
  }
}

async function startFleet(bed) {
  bed.disconnectClients()
  for (const [client, count] of Object.entries(FLEET)) {
    for (const outcome of await startClients(bed, { client, count }))
      assert.equal(await outcome, 'opened')
  }
  bed.keepClients()
}

async function runBurst(bed, burst) {
  // Default socket buffers hold megabytes, so transfers must be larger to fill them.
  const {
    byteCount = 50_000_000,
    holdMs = 10_000,
    finisherCount = 3,
    fastBytes = 0,
    stalls,
  } = burst
  Object.assign(bed.transfers, { byteCount, fastBytes, stalls, isHurried: false })
  const probes = []
  const timer = setInterval(() => probes.push(isAnswered(bed, 'other')), PROBE_INTERVAL_MS)
  if (burst.isHeld) bed.transfers.heldResponses = []
  const clients = await startClients(bed, burst)
  if (burst.isHeld) await answerTogether(bed, burst.count)
  await bed.ticker.after(holdMs)
  Object.assign(bed.transfers, { isHurried: true, finisherCount })
  const timeout = bed.ticker.after(FINISH_TIMEOUT_MS).then(() => 'hung')
  const outcomes = {}
  for (const client of clients) {
    const outcome = await Promise.race([client, timeout])
    outcomes[outcome] = (outcomes[outcome] ?? 0) + 1
  }
  clearInterval(timer)
  const answers = await Promise.all(probes)
  bed.disconnectClients()
  const answeredShare = answers.filter(Boolean).length / answers.length
  return { outcomes, answeredShare, recoveryMs: await measureRecovery(bed) }
}

async function startClients(bed, { client, count, rate }) {
  const clients = []
  const startMs = performance.now()
  for (let index = 0; index < count; index++) {
    if (rate === undefined) await clients[index - DIAL_CONCURRENCY]
    else if (index % 10 === 0)
      await bed.ticker.after(Math.max(0, startMs + (index * 1_000) / rate - performance.now()))
    clients.push(CLIENTS[client](bed, index).catch(() => 'closed'))
  }
  return clients
}

/** Waits until no more requests reach the service, and then answers them all at once. */
async function answerTogether({ transfers, ticker }, count) {
  const { heldResponses } = transfers
  for (let earlierCount = -1; ![earlierCount, count].includes(heldResponses.length);) {
    earlierCount = heldResponses.length
    await ticker.after(2_000)
  }
  transfers.heldResponses = undefined
  for (const response of heldResponses) transfers.sendFile(response)
}

/** Returns how long it takes until each kind of 1 MB transfer works, or Infinity. */
async function measureRecovery(bed) {
  Object.assign(bed.transfers, { byteCount: 1_000_000, finisherCount: Infinity })
  const clients = ['download', 'upload', 'webSocket', ...(bed.forwardPort ? ['tcp'] : [])]
  const startMs = performance.now()
  while (performance.now() - startMs < RECOVERY_TIMEOUT_MS) {
    const outcomes = await Promise.all(
      clients.map(async (name) => CLIENTS[name](bed, 0).catch(String)),
    )
    if (outcomes.every((outcome) => outcome === 'intact')) return performance.now() - startMs
    await bed.ticker.after(250)
  }
  return Infinity
}
