import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Build } from '../../releases/build.ts'
import { releases } from '../../releases/releases.ts'
import { type CampaignCommand, UsageError } from '../command.ts'
import { QuorumCluster } from './quorum-cluster.ts'
import { Rollouts } from './rollouts.ts'

type Scenario = (rollouts: Rollouts, options: { times: number; old: string }) => Promise<void>

const SCENARIOS: Record<string, Scenario> = {
  surge: async (rollouts, { times }) => rollouts.replaceOneByOne('surge', times),
  'kill-first': async (rollouts, { times }) => rollouts.replaceOneByOne('kill-first', times),
  'blue-green': async (rollouts) => rollouts.blueGreen('SIGTERM'),
  'blue-green-kill': async (rollouts) => rollouts.blueGreen('SIGKILL'),
  upgrade: async (rollouts, { old }) => rollouts.upgrade(old, 'fixed'),
  'upgrade-random-ids': async (rollouts, { old }) => rollouts.upgrade(old, 'random'),
}

export const QUORUM_ROLLOUTS: CampaignCommand = {
  name: 'quorum:rollouts',
  summary: 'Replaces and upgrades nodes while devices race for single-use join keys.',
  flags: {
    scenarios: { value: 'a,b', help: `a subset of ${Object.keys(SCENARIOS).join(', ')}` },
    times: { value: 'n', help: 'replacements in a row', default: '10' },
    release: { value: 'version', help: 'the release to upgrade from; the latest by default' },
    piko: { value: 'file', help: 'the build to test', default: 'build/piko.cjs' },
  },
  async run(flags) {
    const names = flags.choice('scenarios', Object.keys(SCENARIOS))
    const [times, wanted] = [flags.number('times'), flags.text('release')]
    const release = releases().findLast(({ version }) => version === (wanted ?? version))
    if (release === undefined) throw new UsageError(`--release ${wanted} does not exist`)
    const needsRelease = names.some((name) => name.startsWith('upgrade'))
    const build = needsRelease ? await Build.of(release.commit) : undefined
    const failed = []
    for (const name of names) {
      const directory = mkdtempSync(join(tmpdir(), 'piko-quorum-'))
      console.log(`\n${name}; a failed run leaves its logs in ${directory}`)
      const cluster = new QuorumCluster(flags.text('piko'), directory)
      const rollouts = new Rollouts(cluster)
      const hasPassed = await cluster.run(async () => {
        const scenario = SCENARIOS[name](rollouts, { times, old: build?.program })
        await scenario.finally(() => rollouts.devices.stop())
        await rollouts.devices.verify()
      })
      if (hasPassed) rmSync(directory, { recursive: true })
      else failed.push(name)
    }
    build?.remove()
    console.log(failed.length === 0 ? '\nall scenarios passed' : `\nFAILED: ${failed.join(', ')}`)
    return failed.length === 0
  },
}
