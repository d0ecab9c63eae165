import type { Authentication } from '#io/auth/authentication.ts'
import { getMappedIssuer, type Grant } from '#io/auth/tokens/grant.ts'
import { formatKeyFingerprint } from '#io/auth/keys/key-fingerprint.ts'
import { type AuthConfig, isAuthEnabled } from '#io/auth/settings.ts'
import type { VerificationKey } from '#io/auth/keys/verification-key.ts'
import { groupBy } from '#std/group-by.ts'
import { compareCodeUnits } from '#std/natural-order.ts'
import { truncate } from '#std/truncate.ts'
import { decodeCursor, paginate, type SortKey } from '../../cluster/rpc/page.ts'
import type { NodeServices } from '../feature.ts'

export interface KeySearch {
  readonly tenant?: string | undefined
  readonly limit: number
  readonly cursor?: string | undefined
}

/** A key as one process or node reports it. */
export interface KeyReport {
  /** The port, or empty for a tenant's key. */
  readonly port: string
  readonly tenantId: string
  /** Identifies the key among those of its port or tenant. */
  readonly id: string
  readonly fingerprint: string
  readonly kind?: string | undefined
  readonly keyId?: string | undefined
  readonly issuer?: string | undefined
  /** False for a key that is only listed because it admitted tunnels. */
  readonly isLoaded: boolean
  readonly isRevoked?: boolean
  readonly tunnels: number
}

/** A port or tenant. */
type KeyOwner = Pick<KeyReport, 'port' | 'tenantId'> & { readonly auth: AuthConfig }

interface AdmittedTunnel {
  readonly tenantId: string
  readonly grant: Grant | undefined
}

/** Key IDs come from key sets, which a tenant may control. */
const KEY_ID_LENGTH_MAX = 128

const KINDS: Readonly<Record<string, string>> = { rsa: 'rsa', ec: 'ecdsa', ed25519: 'ed25519' }

/** The order of all pages. Nodes apply the same cursor, so it must not change between releases. */
export const KEY_ORDER = {
  compareStrings: compareCodeUnits,
  getKey: (key: KeyReport): SortKey => [Number(key.port === ''), `${getOwnerName(key)}\0${key.id}`],
}

function getOwnerName({ port, tenantId }: Pick<KeyReport, 'port' | 'tenantId'>): string {
  return port || tenantId
}

/**
 * Returns this process's keys after the cursor, with one more than the limit if there is a next
 * page. Fingerprints are computed only for the ports and tenants on the page.
 */
export function listLocalKeys(node: NodeServices, search: KeySearch): readonly KeyReport[] {
  const { authentication, config } = node
  const tenants = Array.from(authentication.listTenants(), ({ id, auth }) => {
    return { port: '', tenantId: id, auth }
  })
  const ports = (['admin', 'proxy', 'upstream'] as const).map((port) => {
    return { port, tenantId: '', auth: config[port].auth }
  })
  const grantsByOwner = groupGrants(node.upstream.tunnels.all(), tenants)
  const getGrants = ({ port, tenantId }: KeyOwner): readonly Grant[] =>
    (port === '' || port === 'upstream' ? grantsByOwner.get(tenantId) : undefined) ?? []
  const [cursorRank = 0, cursorText = ''] = decodeCursor(search.cursor ?? '') ?? []
  const [cursorOwner = ''] = cursorText.split('\0')
  const isWanted = (owner: KeyOwner): boolean =>
    (search.tenant ?? owner.tenantId) === owner.tenantId &&
    (Number(owner.port === '') - cursorRank ||
      compareCodeUnits(getOwnerName(owner), cursorOwner)) >= 0
  const hasKeys = (owner: KeyOwner): boolean =>
    owner.port !== '' ||
    getGrants(owner).length > 0 ||
    authentication.getLoadedKeys(owner.auth).some(({ keys }) => keys.length > 0)
  // The ports may have no keys, and the cursor's tenant may have none left.
  const { items: owners } = paginate(
    [...ports, ...tenants].filter((owner) => isWanted(owner) && hasKeys(owner)),
    {
      ...KEY_ORDER,
      limit: search.limit + ports.length + 2,
      getKey: (owner) => [Number(owner.port === ''), getOwnerName(owner)],
    },
  )
  const page: KeyReport[] = []
  for (const owner of owners) {
    const limit = search.limit + 1 - page.length
    if (limit === 0) break
    const keys = listOwnerKeys(authentication, owner, getGrants(owner))
    page.push(...paginate(keys, { ...KEY_ORDER, cursor: search.cursor, limit }).items)
  }
  return page
}

/** Groups the tunnels' grants by the tenant whose key admitted them. '' is the upstream port. */
function groupGrants(
  tunnels: Iterable<AdmittedTunnel>,
  tenants: readonly KeyOwner[],
): Map<string, Grant[]> {
  const authByTenant = new Map(tenants.map(({ tenantId, auth }) => [tenantId, auth]))
  const grantsByOwner = new Map<string, Grant[]>()
  for (const { grant, tenantId } of tunnels) {
    if (grant === undefined) continue
    const auth = authByTenant.get(tenantId)
    const hasOwnKeys = auth !== undefined && isAuthEnabled(auth)
    const ownerId = hasOwnKeys && grant.agentPublicKey === undefined ? tenantId : ''
    const grants = grantsByOwner.get(ownerId)
    if (grants === undefined) grantsByOwner.set(ownerId, [grant])
    else grants.push(grant)
  }
  return grantsByOwner
}

/** Lists the keys that a port or tenant has loaded, and any others that admitted its tunnels. */
function listOwnerKeys(
  authentication: Authentication,
  { port, tenantId, auth }: KeyOwner,
  grants: readonly Grant[],
): KeyReport[] {
  const reports = new Map<string, KeyReport>()
  const add = (
    mappedIssuer: string,
    internalFingerprint: string,
    details: Partial<KeyReport>,
  ): void => {
    const fingerprint = formatKeyFingerprint(internalFingerprint)
    const id = `${fingerprint} ${mappedIssuer}`
    const issuer = mappedIssuer || undefined
    const defaults = { port, tenantId, id, fingerprint, issuer, isLoaded: false, tunnels: 0 }
    reports.set(id, { ...defaults, ...reports.get(id), ...details })
  }
  for (const { keys, issuer, isMapped } of authentication.getLoadedKeys(auth)) {
    for (const key of keys) {
      const isRevoked = authentication.revokedTokens.has(
        { keyFingerprint: key.fingerprint },
        tenantId,
      )
      const details = { ...describeKey(key), issuer: issuer || undefined, isRevoked }
      add(isMapped ? issuer : '', key.fingerprint, { ...details, isLoaded: true })
    }
  }
  if (port === 'upstream') {
    for (const keyId of authentication.listEnrollmentKeyIds?.() ?? []) {
      const isRevoked = authentication.revokedTokens.has({ keyFingerprint: keyId }, '')
      add('', keyId, { kind: 'enrollment', keyId, isLoaded: true, isRevoked })
    }
  }
  const groups = groupBy(grants, (grant) => `${grant.keyFingerprint} ${getMappedIssuer(grant)}`)
  for (const group of groups.values())
    add(getMappedIssuer(group[0]), group[0].keyFingerprint, { tunnels: group.length })
  return [...reports.values()]
}

function describeKey({ key, id }: VerificationKey): Pick<KeyReport, 'kind' | 'keyId'> {
  const { asymmetricKeyType: type } = key
  return {
    kind: type === undefined ? 'hmac' : (KINDS[type] ?? type),
    keyId: id && truncate(id, KEY_ID_LENGTH_MAX).replaceAll(/\p{C}/gu, '?'),
  }
}

/** Merges the reports of a node's processes. A key is loaded only if all of them have loaded it. */
export function mergeProcessKeys(results: readonly (readonly KeyReport[])[]): KeyReport[] {
  const groups = groupBy(results.flat(), (key) => KEY_ORDER.getKey(key).join())
  return Array.from(groups.values(), (reports) => ({
    ...(reports.find(({ isLoaded }) => isLoaded) ?? reports[0]),
    isLoaded: reports.filter(({ isLoaded }) => isLoaded).length === results.length,
    tunnels: reports.reduce((sum, { tunnels }) => sum + tunnels, 0),
  }))
}
