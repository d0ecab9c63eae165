import { AGENTS } from './agents/command.ts'
import { ATTACK } from './attack/command.ts'
import { CERTIFICATES } from './certificates/command.ts'
import { CHAOS } from './chaos/command.ts'
import { UsageError, Flags, type CampaignCommand } from './command.ts'
import { ENROLLMENT } from './enrollment/command.ts'
import { EXPORT } from './export/command.ts'
import { FUZZ } from './fuzz/command.ts'
import { CLI_LOGIN } from './cli-login/command.ts'
import { KEYCLOAK } from './keycloak/command.ts'
import { MEMORY } from './memory/command.ts'
import { OAUTH2_PROXY } from './oauth2-proxy/command.ts'
import { PRESENCE } from './presence/command.ts'
import { QUORUM_FAULTS } from './quorum/faults-command.ts'
import { QUORUM_ROLLOUTS } from './quorum/rollouts-command.ts'
import { RESUME } from './resume/command.ts'
import { SIM } from './sim/command.ts'
import { SIM_CONSENSUS } from './sim/consensus/command.ts'
import { SIM_FIGURES } from './sim/figures-command.ts'
import { SIM_ENROLLMENT } from './sim/enrollment/command.ts'
import { SIM_ABSENCES, SIM_RECORDS } from './sim/records/command.ts'
import { SOAK } from './soak/command.ts'
import { SOAK_SPREAD } from './soak/spread-command.ts'
import { STORM } from './storm/command.ts'

const CAMPAIGNS = [
  AGENTS,
  ATTACK,
  CERTIFICATES,
  CHAOS,
  ENROLLMENT,
  EXPORT,
  FUZZ,
  KEYCLOAK,
  CLI_LOGIN,
  MEMORY,
  OAUTH2_PROXY,
  PRESENCE,
  QUORUM_FAULTS,
  QUORUM_ROLLOUTS,
  RESUME,
  SIM,
  SIM_FIGURES,
  SIM_RECORDS,
  SIM_ABSENCES,
  SIM_ENROLLMENT,
  SIM_CONSENSUS,
  SOAK,
  SOAK_SPREAD,
  STORM,
]

/**
 * `npm run long-test -- <name> [flags]`: starts a long-running test. Exit codes: 0 if all checks
 * passed, 1 if one failed or the test cannot run here, 2 for an invalid command line.
 */
async function main([name, ...args]: readonly string[]): Promise<number> {
  const campaign = CAMPAIGNS.find((candidate) => candidate.name === name)
  if (campaign === undefined) {
    const isHelp = name === '--help' || name === '-h'
    if (!isHelp && name !== undefined) console.error(`no campaign is called ${name}\n`)
    console[isHelp ? 'log' : 'error'](overview())
    return isHelp ? 0 : 2
  }
  if (args.includes('--help') || args.includes('-h')) {
    console.log(usageOf(campaign))
    return 0
  }
  try {
    const flags = Flags.parse(campaign.flags, args)
    const missing = campaign.findMissingPrerequisite?.()
    if (missing !== undefined) {
      console.error(`${campaign.name} cannot run here: ${missing}`)
      return 1
    }
    return (await campaign.run(flags)) ? 0 : 1
  } catch (error) {
    if (!(error instanceof UsageError)) throw error
    console.error(`${error.message}\n\n${usageOf(campaign)}`)
    return 2
  }
}

function overview(): string {
  const rows = CAMPAIGNS.map(({ name, summary }) => `  ${name.padEnd(13)} ${summary}`)
  return [
    'npm run long-test -- <name> [flags]\n',
    ...rows,
    '\nFlags: npm run long-test -- <name> --help',
  ].join('\n')
}

function usageOf({ name, summary, flags }: CampaignCommand): string {
  const rows = Object.entries(flags).map(([flag, { value, help, default: text }]) => {
    const left = `--${flag} <${value}>`
    return `  ${left.padEnd(22)} ${help}${text === undefined ? '' : ` (${text})`}`
  })
  return `npm run long-test -- ${name} [flags]\n\n${summary}\n\n${rows.join('\n')}`
}

process.exit(await main(process.argv.slice(2)))
