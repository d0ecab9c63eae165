import { HMAC_BYTES_MIN } from '../../auth/verification-key.ts'
import type { ProblemCode } from '../../server/problems/problem-list.ts'
import { formatDuration } from '../../std/duration.ts'
import type { Check } from './check.ts'
import type { ClockedReport, NodeAnswer } from './cluster-answers.ts'
import { EXPIRES_SOON_MS, SKEW_MAX_MS } from './piko-checks.ts'

/** A check result without the check's name. */
type Finding = Omit<Check, 'check'>
type Report = ClockedReport & { readonly id: string }

const NOT_REPORTED: Finding = {
  status: 'skipped',
  detail: 'runs an older version, which does not report it',
}

/** Maximum number of endpoints named in a finding. The rest are only counted. */
const NAMES_MAX = 10

/**
 * Maps problem codes to the check that covers their topic. All other codes go to the `problems`
 * check.
 */
const CHECK_OF_CODE: ReadonlyMap<string, string> = new Map<ProblemCode, string>([
  ['clock-skew', 'clocks'],
  ['invalid-rule', 'rules'],
  ['certificate-expiring', 'certificates'],
  ['certificate-expired', 'certificates'],
  ['certificate-missing', 'certificates'],
])

/** The cluster checks. `ok` is the message shown when a check finds nothing. */
const CHECKS: readonly {
  readonly check: string
  readonly ok: string
  readonly find: (reports: readonly Report[], answers: readonly NodeAnswer[]) => readonly Finding[]
}[] = [
  { check: 'nodes', ok: 'all nodes see each other', find: (_, answers) => blindNodes(answers) },
  {
    check: 'versions',
    ok: 'all nodes run the same version',
    find: (_, answers) => differentVersions(answers),
  },
  { check: 'clocks', ok: 'all node clocks agree', find: clockSkew },
  {
    check: 'secret',
    ok: 'the cluster secret is set, or the gossip port is not exposed',
    find: (reports) => openPorts(reports, (port) => port === 'gossip'),
  },
  {
    check: 'ports',
    ok: 'every exposed port requires authentication',
    find: (reports) => openPorts(reports, (port) => port !== 'gossip'),
  },
  {
    check: 'rules',
    ok: 'no rule is invalid, admits a trusted proxy or leaves tenants open',
    find: ruleGaps,
  },
  { check: 'networks', ok: 'no agent network is open to everyone', find: openNetworks },
  { check: 'tokens', ok: 'no exposed port accepts tokens without TLS', find: plainTokens },
  { check: 'keys', ok: `no HMAC key has fewer than ${HMAC_BYTES_MIN} bytes`, find: shortKeys },
  {
    check: 'certificates',
    ok: 'no certificate is missing, expired or about to expire',
    find: (reports) => expiringCertificates(reports, Date.now()),
  },
  { check: 'storage', ok: 'every node has a state_dir or state_url', find: missingStorage },
  { check: 'problems', ok: 'no node reports any other problem', find: unknownProblems },
]

/**
 * Runs the cluster checks on the nodes' responses. If no node responded, every check is skipped.
 */
export function clusterChecks(answers: readonly NodeAnswer[]): Check[] {
  const reports = answers.flatMap(({ id, report }) => (report ? [{ ...report, id }] : []))
  return CHECKS.flatMap(({ check, ok, find }): Check[] => {
    if (answers.length === 0) return [{ check, status: 'skipped', detail: '' }]
    if (reports.length === 0 && check !== 'nodes') {
      return [
        {
          check,
          status: 'skipped',
          detail: 'the nodes run an older version, which does not report it',
        },
      ]
    }
    const findings = [...problemsOf(reports, check), ...find(reports, answers)]
    if (findings.length === 0) return [{ check, status: 'ok', detail: ok }]
    return Array.from(findings, (finding) => ({ check, ...finding }))
  })
}

/**
 * Returns the reported problems that belong to a check. A problem reported by several nodes is
 * dated from its earliest occurrence.
 */
function problemsOf(reports: readonly Report[], check: string): readonly Finding[] {
  const all = reports.flatMap(({ problems = [] }) => problems)
  return merged(reports, ({ problems = [] }) =>
    problems
      .filter(({ code }) => (CHECK_OF_CODE.get(code) ?? 'problems') === check)
      .map(({ code, text, remedy }) => {
        const same = all.filter((other) => other.code === code && other.text === text)
        const [since] = same.map((other) => other.since).toSorted()
        const status = code === 'certificate-expiring' ? 'warning' : 'error'
        return { status, detail: `${text} (${code}, since ${since})`, advice: remedy }
      }),
  )
}

function unknownProblems(_: readonly Report[], answers: readonly NodeAnswer[]): readonly Finding[] {
  return merged(answers, ({ report }) => (report?.problems === undefined ? [NOT_REPORTED] : []))
}

/** Finds nodes that some other node does not see as active. Nodes that have left are ignored. */
function blindNodes(answers: readonly NodeAnswer[]): Finding[] {
  const known = new Set(answers.flatMap(({ id, sees }) => [id, ...sees.keys()]))
  return [...known].flatMap((id): Finding[] => {
    if (answers.some(({ sees }) => sees.get(id) === 'left')) return []
    const blind = answers.filter((answer) => answer.id !== id && answer.sees.get(id) !== 'active')
    if (blind.length === 0) return []
    return [
      {
        status: 'error',
        detail: `${id} is not seen by ${blind.map((node) => node.id).join(', ')}`,
        advice:
          `check that ${id} is running, that its gossip port is reachable over UDP and TCP, ` +
            'and that all nodes have the same cluster.secret',
      },
    ]
  })
}

function differentVersions(answers: readonly NodeAnswer[]): readonly Finding[] {
  const versions = merged(answers, ({ report }) => [
    {
      status: 'warning',
      detail: `runs ${report?.version ?? 'an older version'}`,
      advice: 'finish the upgrade: mixed versions are only meant to run during an upgrade',
    },
  ])
  return versions.length > 1 ? versions : []
}

/**
 * Compares the nodes' clocks, unless a node already reports skew. Nodes before 0.4.0 do not check
 * clocks themselves.
 */
function clockSkew(reports: readonly Report[]): Finding[] {
  if (problemsOf(reports, 'clocks').length > 0) return []
  const byClock = [...reports].sort((a, b) => a.aheadMs - b.aheadMs)
  const [slowest, fastest] = [byClock[0] as Report, byClock.at(-1) as Report]
  const skewMs = fastest.aheadMs - slowest.aheadMs
  if (skewMs <= SKEW_MAX_MS) return []
  const difference = formatDuration(Math.round(skewMs / 1_000) * 1_000)
  return [
    {
      status: 'error',
      detail: `the clock of ${fastest.id} is ${difference} ahead of ${slowest.id}`,
      advice: 'synchronise the clocks (NTP): token and certificate validity depends on them',
    },
  ]
}

/** Returns the nodes' own warnings about unprotected ports. Their text includes the fix. */
function openPorts(
  reports: readonly Report[],
  isWanted: (port: string) => boolean,
): readonly Finding[] {
  return merged(reports, ({ open_ports: ports }) =>
    ports
      .filter(({ port }) => isWanted(port))
      .map(({ text }) => ({ status: 'warning', detail: text })),
  )
}

function ruleGaps(reports: readonly Report[]): readonly Finding[] {
  return merged(reports, ({ rule_warnings: warnings }): Finding[] =>
    warnings === undefined
      ? [NOT_REPORTED]
      : warnings.map((detail) => ({ status: 'warning', detail })),
  )
}

function openNetworks(reports: readonly Report[]): readonly Finding[] {
  return merged(reports, ({ open_networks: names = [] }): Finding[] => {
    if (names.length === 0) return []
    return [
      {
        status: 'warning',
        detail: `anyone who reaches the proxy port can connect to the targets of ${someOf(names)}`,
        advice: 'add a rule to proxy.access: allow [token], or allow [] to use services only',
      },
    ]
  })
}

function someOf(names: readonly string[]): string {
  const more = names.length > NAMES_MAX ? ` and ${names.length - NAMES_MAX} more` : ''
  return names.slice(0, NAMES_MAX).join(', ') + more
}

function plainTokens(reports: readonly Report[]): readonly Finding[] {
  return merged(reports, ({ plain_token_ports: ports }): Finding[] => {
    if (ports === undefined) return [NOT_REPORTED]
    return ports.map((port) => ({
      status: 'warning',
      detail: `the ${port} port accepts tokens over plain HTTP, so they can be intercepted`,
      advice: `set ${port}.tls, unless a load balancer terminates TLS in a trusted network`,
    }))
  })
}

function shortKeys(reports: readonly Report[]): readonly Finding[] {
  return merged(reports, ({ hmac_keys: keys }) =>
    keys
      .filter(({ bytes }) => bytes < HMAC_BYTES_MIN)
      .map(({ auth, bytes }) => ({
        status: 'error',
        detail: `the HMAC key of ${auth} has ${bytes} bytes: tokens can be forged`,
        advice: 'replace it (openssl rand -hex 32), and set min_key_bytes to 32',
      })),
  )
}

/** Checks certificate expiry for nodes before 0.4.0, which do not report problems. */
function expiringCertificates(reports: readonly Report[], nowMs: number): readonly Finding[] {
  const older = reports.filter(({ problems }) => problems === undefined)
  return merged(older, ({ certificates }) =>
    certificates
      .map((certificate) => ({ ...certificate, leftMs: Date.parse(certificate.expires) - nowMs }))
      .filter(({ leftMs }) => leftMs < EXPIRES_SOON_MS)
      .map(({ port, file, expires, leftMs }) => ({
        status: leftMs <= 0 ? 'error' : 'warning',
        detail:
          `the certificate ${file === undefined ? '' : `${file} `}of the ${port} port ` +
          `${leftMs <= 0 ? 'expired' : 'expires'} at ${expires}`,
        advice: `renew the files in ${port}.tls; nodes reload them automatically`,
      })),
  )
}

function missingStorage(reports: readonly Report[]): readonly Finding[] {
  return merged(reports, ({ durable }): Finding[] => {
    if (durable === undefined) return [NOT_REPORTED]
    if (durable) return []
    return [
      {
        status: 'warning',
        detail: 'no state_dir: stopping all nodes can lose revocations, blocks and tenants',
        advice: 'set state_dir or state_url on every node; with the Helm chart, set state.enabled',
      },
    ]
  })
}

/**
 * Collects findings from all nodes. Identical findings are listed once, prefixed with the node ids.
 */
function merged<Node extends { readonly id: string }>(
  nodes: readonly Node[],
  find: (node: Node) => readonly Finding[],
): readonly Finding[] {
  const byDetail = new Map<string, { finding: Finding; ids: string[] }>()
  for (const node of nodes) {
    for (const finding of find(node)) {
      const known = byDetail.get(finding.detail)
      if (known === undefined) byDetail.set(finding.detail, { finding, ids: [node.id] })
      else known.ids.push(node.id)
    }
  }
  return Array.from(byDetail.values(), ({ finding, ids }) => ({
    ...finding,
    detail: `${ids.join(', ')}: ${finding.detail}`,
  }))
}
