import { HMAC_BYTES_MIN } from '../../auth/verification-key.ts'
import type { ProblemCode } from '../../server/problems/problem-list.ts'
import { formatDuration } from '../../std/duration.ts'
import type { Check } from './check.ts'
import type { ClockedReport, NodeAnswer } from './cluster-answers.ts'
import { EXPIRES_SOON_MS, SKEW_MAX_MS } from './piko-checks.ts'

/** A fault, without the name of its check. */
type Finding = Omit<Check, 'check'>
type Report = ClockedReport & { readonly id: string }

const NOT_REPORTED: Finding = {
  status: 'skipped',
  detail: 'runs an older version, which does not report it',
}

/** Further endpoints of a finding are counted only. */
const NAMES_MAX = 10

/** Problems that belong to a check on their topic. The check `problems` has all others. */
const CHECK_OF_CODE: ReadonlyMap<string, string> = new Map<ProblemCode, string>([
  ['clock-skew', 'clocks'],
  ['invalid-rule', 'rules'],
  ['certificate-expiring', 'certificates'],
  ['certificate-expired', 'certificates'],
  ['certificate-missing', 'certificates'],
])

/** The checks of a cluster, with the text for a cluster without a fault. */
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
  { check: 'clocks', ok: 'those of all nodes agree', find: clockSkew },
  {
    check: 'secret',
    ok: 'set, or no other host reaches the gossip port',
    find: (reports) => openPorts(reports, (port) => port === 'gossip'),
  },
  {
    check: 'ports',
    ok: 'each one that other hosts reach requires keys',
    find: (reports) => openPorts(reports, (port) => port !== 'gossip'),
  },
  {
    check: 'rules',
    ok: 'none is invalid, admits a trusted proxy or leaves tenants open',
    find: ruleGaps,
  },
  { check: 'networks', ok: 'none of an agent is open to everyone', find: openNetworks },
  { check: 'tokens', ok: 'no port takes them from other hosts without TLS', find: plainTokens },
  { check: 'keys', ok: `no HMAC key has fewer than ${HMAC_BYTES_MIN} bytes`, find: shortKeys },
  {
    check: 'certificates',
    ok: 'none is missing, expired or near its end',
    find: (reports) => expiringCertificates(reports, Date.now()),
  },
  { check: 'storage', ok: 'every node has a state_dir or state_url', find: missingStorage },
  { check: 'problems', ok: 'no node reports a further one', find: unknownProblems },
]

/** Compares what the nodes of a cluster say. Without an answer every check is skipped. */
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

/** The entries of the nodes' lists for a check. One that several have counts from the earliest. */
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

/** Nodes that another one does not see; a node that left is not missed. */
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
          `check that ${id} runs, that its gossip port is reachable by UDP and TCP, and that ` +
          'all nodes have the same cluster.secret',
      },
    ]
  })
}

function differentVersions(answers: readonly NodeAnswer[]): readonly Finding[] {
  const versions = merged(answers, ({ report }) => [
    {
      status: 'warning',
      detail: `runs ${report?.version ?? 'an older version'}`,
      advice: 'finish the update: nodes of two versions are for the time of an update only',
    },
  ])
  return versions.length > 1 ? versions : []
}

/** The doctor's own comparison, unless a node has said it. Nodes before 0.4.0 compare no clocks. */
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
      detail: `the clock of ${fastest.id} is ${difference} ahead of that of ${slowest.id}`,
      advice: 'synchronise the clocks (NTP): tokens and certificates are valid for a time only',
    },
  ]
}

/** The ports that the nodes themselves warn about: the text says what to do. */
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
      detail: `the ${port} port takes tokens over plain HTTP: hosts on the way can copy them`,
      advice: `set ${port}.tls, unless a load balancer ends TLS in a network that you trust`,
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

/** For nodes before 0.4.0, which list no problems. */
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
        advice: `renew the files of ${port}.tls; a node reads them again by itself`,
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
        detail: 'no state_dir: a stop of all nodes can lose revocations, blocks and tenants',
        advice: 'set state_dir or state_url on every node; with the Helm chart, set state.enabled',
      },
    ]
  })
}

/** The findings of all nodes; the same one of several nodes is listed once, with their ids. */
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
