import { HMAC_BYTES_MIN } from '#io/auth/keys/verification-key.ts'
import { type ProblemCode, WARNING_CODES } from '#server/base/problems/problem-list.ts'
import { formatDuration } from '#std/duration.ts'
import type { Check } from './check.ts'
import type { ReportWithClockOffset, NodeResponse } from './cluster-answers.ts'
import { SKEW_MAX_MS } from './piko-checks.ts'

/** A check result without the check's name. */
type Finding = Omit<Check, 'check'>
type Report = ReportWithClockOffset & { readonly id: string }

const NO_SHARE_DOMAIN: Finding = {
  status: 'warning',
  detail: 'a share can set and receive cookies for the domain of your other endpoints',
  advice: 'set sharing.domain to a separately registered domain',
}

/** Not a warning, because `piko init` enables sharing even for operators who never use it. */
const NO_SHARES_YET: Finding = {
  status: 'ok',
  detail: `no share is online; without sharing.domain, ${NO_SHARE_DOMAIN.detail}`,
}

/** Maximum number of endpoints named in a finding. The rest are only counted. */
const NAMES_MAX = 10

/**
 * Maps problem codes to the check that covers their topic. All other codes go to the `problems`
 * check.
 */
const CHECK_BY_PROBLEM_CODE: ReadonlyMap<string, string> = new Map<ProblemCode, string>([
  ['node-lost', 'nodes'],
  ['clock-skew', 'clocks'],
  ['invalid-rule', 'rules'],
  ['rule-unreachable', 'rules'],
  ['rule-path-stripped', 'rules'],
  ['users-file-unusable', 'rules'],
  ['port-allowlist-bypassed', 'rules'],
  ['certificate-expiring', 'certificates'],
  ['certificate-expired', 'certificates'],
  ['certificate-missing', 'certificates'],
  ['tenant-key-shared', 'keys'],
  ['keys-revoked', 'keys'],
  ['memory-only', 'storage'],
])

/** The cluster checks. `ok` is the message shown when a check finds nothing. */
const CHECKS: readonly {
  readonly check: string
  readonly ok: string
  /** Finds what the nodes do not report as problems. */
  readonly find?: (
    reports: readonly Report[],
    responses: readonly NodeResponse[],
  ) => readonly Finding[]
}[] = [
  {
    check: 'nodes',
    ok: 'all nodes see each other',
    find: (_, responses) => findMembershipMismatches(responses),
  },
  {
    check: 'versions',
    ok: 'all nodes run the same version',
    find: (_, responses) => findVersionMismatches(responses),
  },
  { check: 'clocks', ok: 'all node clocks agree', find: findClockSkew },
  {
    check: 'secret',
    ok: 'the cluster secret is set, or the gossip port is not exposed',
    find: (reports) => findUnprotectedPorts(reports, (port) => port === 'gossip'),
  },
  {
    check: 'ports',
    ok: 'every exposed port requires authentication',
    find: (reports) => findUnprotectedPorts(reports, (port) => port !== 'gossip'),
  },
  {
    check: 'rules',
    ok:
      "all access rules are valid, and none allows a trusted proxy's address or leaves " +
      'tenants unprotected',
    find: findRuleWarnings,
  },
  {
    check: 'headers',
    ok: 'proxy.forwarded is strict, or no trusted proxy or token rule needs it',
    find: findIdentityWarnings,
  },
  {
    check: 'hosts',
    ok: 'proxy.confine_host is set, or no token or access rule needs it',
    find: findHostWarnings,
  },
  {
    check: 'sharing',
    ok: 'no node reports shares without a separate domain',
    find: (_, responses) => findUnisolatedShares(responses),
  },
  { check: 'networks', ok: 'all agent networks have access control', find: findOpenNetworks },
  {
    check: 'tokens',
    ok: 'no exposed port accepts tokens without TLS',
    find: findPlaintextTokenPorts,
  },
  { check: 'keys', ok: `no HMAC key has fewer than ${HMAC_BYTES_MIN} bytes`, find: findShortKeys },
  {
    check: 'certificates',
    ok: 'no certificate is missing, expired or about to expire',
  },
  { check: 'storage', ok: 'every node has a state_dir or state_url', find: findMissingStorage },
  { check: 'problems', ok: 'no node reports any other problem' },
]

/**
 * Runs the cluster checks on the nodes' responses. If no node responded, every check is skipped.
 */
export function runClusterChecks(responses: readonly NodeResponse[]): Check[] {
  const reports = responses.flatMap(({ id, report }) => (report ? [{ ...report, id }] : []))
  return CHECKS.flatMap(({ check, ok, find = () => [] }): Check[] => {
    if (responses.length === 0) return [{ check, status: 'skipped', detail: '' }]
    if (reports.length === 0 && check !== 'nodes') {
      return [
        {
          check,
          status: 'skipped',
          detail: 'the nodes do not support this check',
        },
      ]
    }
    const findings = [...findReportedProblems(reports, check), ...find(reports, responses)]
    if (findings.length === 0) return [{ check, status: 'ok', detail: ok }]
    return Array.from(findings, (finding) => ({ check, ...finding }))
  })
}

/**
 * Returns the node-reported problems that belong to a check. If several nodes report the same
 * problem, the earliest start time is shown.
 */
function findReportedProblems(reports: readonly Report[], check: string): readonly Finding[] {
  const allProblems = reports.flatMap(({ problems, advisories }) => [...problems, ...advisories])
  return mergeFindings(reports, ({ problems, advisories }) =>
    [...problems, ...advisories]
      .filter(({ code }) => (CHECK_BY_PROBLEM_CODE.get(code) ?? 'problems') === check)
      .map(({ code, text, remedy }) => {
        const duplicates = allProblems.filter((other) => other.code === code && other.text === text)
        const [since] = duplicates.map((other) => other.since).toSorted()
        const isAdvisory = advisories.some((advisory) => advisory.code === code)
        const status = isAdvisory || WARNING_CODES.has(code) ? 'warning' : 'error'
        return { status, detail: `${text} (${code}, since ${since})`, advice: remedy }
      }),
  )
}

/** Finds nodes that some other node does not see as active. Nodes that have left are ignored. */
function findMembershipMismatches(responses: readonly NodeResponse[]): Finding[] {
  const allIds = new Set(responses.flatMap(({ id, nodeStatuses }) => [id, ...nodeStatuses.keys()]))
  return [...allIds].flatMap((id): Finding[] => {
    if (responses.some(({ nodeStatuses }) => nodeStatuses.get(id) === 'left')) return []
    const observers = responses.filter(
      (response) => response.id !== id && response.nodeStatuses.get(id) !== 'active',
    )
    if (observers.length === 0) return []
    return [
      {
        status: 'error',
        detail: `${id} is not seen as active by ${observers.map((node) => node.id).join(', ')}`,
        advice:
          `check that ${id} is running, that its gossip port is reachable over UDP and TCP, ` +
          'and that all nodes have the same cluster.secret',
      },
    ]
  })
}

function findVersionMismatches(responses: readonly NodeResponse[]): readonly Finding[] {
  const versions = mergeFindings(responses, ({ report }) => [
    {
      status: 'warning',
      detail: `runs ${report?.version ?? 'an unknown version'}`,
      advice: 'finish the upgrade: mixed versions are only meant to run during an upgrade',
    },
  ])
  return versions.length > 1 ? versions : []
}

/** Compares the nodes' clocks, unless a node already reports skew. */
function findClockSkew(reports: readonly Report[]): Finding[] {
  if (findReportedProblems(reports, 'clocks').length > 0) return []
  const sortedByOffset = [...reports].sort((a, b) => a.aheadMs - b.aheadMs)
  const [slowestClock, fastestClock] = [
    sortedByOffset[0] as Report,
    sortedByOffset.at(-1) as Report,
  ]
  const skewMs = fastestClock.aheadMs - slowestClock.aheadMs
  if (skewMs <= SKEW_MAX_MS) return []
  const difference = formatDuration(Math.round(skewMs / 1_000) * 1_000)
  return [
    {
      status: 'error',
      detail: `the clock of ${fastestClock.id} is ${difference} ahead of ${slowestClock.id}`,
      advice:
        'synchronize the clocks (NTP): token and certificate validation depends on accurate time',
    },
  ]
}

/**
 * Returns the warnings that nodes report about unprotected ports. Each warning already includes the
 * fix.
 */
function findUnprotectedPorts(
  reports: readonly Report[],
  shouldInclude: (port: string) => boolean,
): readonly Finding[] {
  return mergeFindings(reports, ({ open_ports: ports }) =>
    ports
      .filter(({ port }) => shouldInclude(port))
      .map(({ text }) => ({ status: 'warning', detail: text })),
  )
}

function findRuleWarnings(reports: readonly Report[]): readonly Finding[] {
  return mergeFindings(reports, ({ rule_warnings: warnings }): Finding[] =>
    warnings.map((detail) => ({ status: 'warning', detail })),
  )
}

function findIdentityWarnings(reports: readonly Report[]): readonly Finding[] {
  const advice =
    'set proxy.forwarded: strict, unless a proxy in front authenticates users for your ' +
    'services, or clients reach HTTP listeners through piko forward, a TCP port or the SDK'
  return mergeFindings(reports, (report) => toFindings(report.identity_warnings, advice))
}

function findHostWarnings(reports: readonly Report[]): readonly Finding[] {
  const advice =
    'set proxy.confine_host: true and proxy.forwarded: strict, unless clients choose a virtual ' +
    'host on purpose'
  return mergeFindings(reports, (report) => toFindings(report.host_warnings, advice))
}

function toFindings(warnings: readonly string[], advice: string): Finding[] {
  return warnings.map((detail) => ({ status: 'warning', detail, advice }))
}

/** The node that a client connects to enforces the share domain, so every node needs it. */
function findUnisolatedShares(responses: readonly NodeResponse[]): readonly Finding[] {
  const domains = [...new Set(responses.flatMap(({ report }) => report?.sharing.domain || []))]
  const hasShares = responses.some(({ report }) => report?.sharing.has_shares)
  const risk = hasShares ? NO_SHARE_DOMAIN : NO_SHARES_YET
  return mergeFindings(responses, ({ report }): Finding[] => {
    const sharing = report?.sharing
    if (domains.length === 0) return sharing?.enabled ? [risk] : []
    if (!sharing?.domain || domains.length > 1) {
      const advice = 'set the same sharing.domain on every node, and restart'
      const detail = sharing?.domain
        ? `has the share domain ${sharing.domain}, but other nodes have a different one`
        : `does not enforce the share domain ${domains.join(' or ')}`
      return [{ status: 'error', detail, advice }]
    }
    return sharing.warning === undefined ? [] : [{ status: 'warning', detail: sharing.warning }]
  })
}

function findOpenNetworks(reports: readonly Report[]): readonly Finding[] {
  return mergeFindings(reports, ({ open_networks: names = [] }): Finding[] => {
    if (names.length === 0) return []
    return [
      {
        status: 'warning',
        detail:
          'anyone who can reach the proxy port can connect to hosts in these agent networks: ' +
          formatNameList(names),
        advice:
          'add a proxy.access rule: "allow: [token]" requires a token, and "allow: []" ' +
          'permits only network services',
      },
    ]
  })
}

function formatNameList(names: readonly string[]): string {
  const moreSuffix = names.length > NAMES_MAX ? ` and ${names.length - NAMES_MAX} more` : ''
  return names.slice(0, NAMES_MAX).join(', ') + moreSuffix
}

function findPlaintextTokenPorts(reports: readonly Report[]): readonly Finding[] {
  return mergeFindings(reports, ({ plain_token_ports: ports }): Finding[] =>
    ports.map((port) => ({
      status: 'warning',
      detail: `the ${port} port accepts tokens over plain HTTP, so they can be intercepted`,
      advice: `set ${port}.tls, unless a load balancer terminates TLS in a trusted network`,
    })),
  )
}

function findShortKeys(reports: readonly Report[]): readonly Finding[] {
  return mergeFindings(reports, ({ hmac_keys: keys }) =>
    keys
      .filter(({ bytes }) => bytes < HMAC_BYTES_MIN)
      .map(({ auth, bytes }) => ({
        status: 'error',
        detail: `the HMAC key in ${auth} has only ${bytes} bytes, so tokens can be forged`,
        advice: 'replace it (openssl rand -hex 32), and set min_key_bytes to 32',
      })),
  )
}

function findMissingStorage(reports: readonly Report[]): readonly Finding[] {
  return mergeFindings(reports, ({ durable, advisories }): Finding[] => {
    if (durable || advisories.some(({ code }) => code === 'memory-only')) return []
    return [
      {
        status: 'warning',
        detail:
          'no state_dir is set: revocations, blocks and tenants can be lost if all nodes stop',
        advice: 'set state_dir or state_url on every node; with the Helm chart, set state.enabled',
      },
    ]
  })
}

/**
 * Collects findings from all nodes. Identical findings are listed once, prefixed with the node ids.
 */
function mergeFindings<Node extends { readonly id: string }>(
  nodes: readonly Node[],
  find: (node: Node) => readonly Finding[],
): readonly Finding[] {
  const findingsByDetail = new Map<string, { finding: Finding; ids: string[] }>()
  for (const node of nodes) {
    for (const finding of find(node)) {
      const existingFinding = findingsByDetail.get(finding.detail)
      if (existingFinding === undefined)
        findingsByDetail.set(finding.detail, { finding, ids: [node.id] })
      else existingFinding.ids.push(node.id)
    }
  }
  return Array.from(findingsByDetail.values(), ({ finding, ids }) => ({
    ...finding,
    detail: `${ids.join(', ')}: ${finding.detail}`,
  }))
}
