import type { Logger } from '../log/logger.ts'
import type { Counter } from '../metrics/counter.ts'
import type { Family } from '../metrics/family.ts'
import type { Metrics } from '../metrics/metrics.ts'
import { AdminGate } from './gates/admin-gate.ts'
import { type AuthConfig, hasLocalKeys, isAuthEnabled, type TenantConfig } from './settings.ts'
import { getJwksOrMetadataUrl, type IssuerLocation } from './keys/issuer-keys.ts'
import type { IssuerConfig } from './issuer-settings.ts'
import {
  getAcceptedIssuers,
  IssuerVerifiers,
  createMappedGrantReader,
  ProviderVerifier,
} from './tokens/issuer-verifiers.ts'
import {
  type GrantReader,
  JwtVerifier,
  type JwtVerifierOptions,
  type TokenVerifier,
} from './tokens/jwt-verifier.ts'
import type { KeySetStatus } from './keys/jwks-keys.ts'
import type { KeySource } from './keys/key-source.ts'
import { type KeyHolder, KeySharing } from './keys/key-sharing.ts'
import { KeyTrust, type TrustedKeys } from './keys/key-trust.ts'
import { describeTooShort, HMAC_BYTES_MIN, type VerificationKey } from './keys/verification-key.ts'
import { KeySources } from './keys/key-sources.ts'
import { PortGate, type RefusalCounts } from './gates/port-gate.ts'
import { ProxyGate } from './gates/proxy-gate.ts'
import { PostdatedTokens } from './tokens/postdated-tokens.ts'
import { RevokedTokens } from './tokens/revoked-tokens.ts'
import { type ContestedDomain, TenantVerifiers } from './tokens/tenant-verifiers.ts'

export interface AuthenticationOptions {
  readonly proxy: AuthConfig
  readonly upstream: AuthConfig
  readonly admin: AuthConfig
  readonly tenants: readonly TenantConfig[]
  /** Whether tenants created at run time can be replicated to this node from its peers. */
  readonly replicatesTenants?: boolean
  readonly logger: Logger
  readonly metrics: Metrics
}

/** The keys that a port or tenant has loaded, for its own tokens or those of one of its issuers. */
export interface LoadedKeys {
  readonly keys: readonly VerificationKey[]
  /** The `iss` claim that tokens must have, or empty. */
  readonly issuer: string
  /** Whether the keys belong to an entry of `auth.issuers`. */
  readonly isMapped: boolean
}

/** Sets up authentication for a node: the keys, the token verifiers, and one gate per port. */
export class Authentication {
  readonly proxyGate: ProxyGate
  readonly upstreamGate: PortGate
  readonly adminGate: AdminGate
  /** Counts rejected requests and listeners. */
  readonly refusals: RefusalCounts
  readonly revokedTokens = new RevokedTokens()
  readonly postdatedTokens = new PostdatedTokens()
  readonly keySharing: KeySharing
  /** Called when the operator has removed a key that open connections may use. */
  onKeysWithdrawn: () => void = () => {}
  /** Lists the IDs of the keys with which nodes sign the tokens of enrolled agents. */
  listEnrollmentKeyIds: (() => readonly string[]) | undefined
  private readonly options: AuthenticationOptions
  private readonly keySources: KeySources
  private readonly verifiedTokens: Family<Counter>
  private readonly verifiers = new Map<AuthConfig, TokenVerifier>()
  private readonly tenants: TenantVerifiers
  private readonly keySourcesByConfig = new Map<AuthConfig | IssuerConfig, KeySource>()
  /** By port or tenant, and then by issuer. The empty issuer stands for the section's own keys. */
  private readonly trusts = new Map<string, Map<string, KeyTrust>>()

  constructor(options: AuthenticationOptions) {
    this.options = options
    const { metrics, logger, tenants } = options
    this.keySharing = new KeySharing(logger)
    this.verifiedTokens = metrics.counterFamily(
      'piko_auth_tokens_total',
      'Tokens verified, by method: signature check or cache hit.',
      ['how'],
    )
    const loadCounter = metrics.counterFamily(
      'piko_auth_key_set_loads_total',
      'Attempts to load a key set (JWKS).',
      ['result'],
    )
    // Initialize both series, so that the first failure shows up as an increase.
    for (const result of ['loaded', 'failed']) loadCounter.withLabels(result)
    this.refusals = metrics.counterFamily(
      'piko_auth_refusals_total',
      'Requests and listeners rejected by authentication.',
      ['port', 'reason'],
    )
    const { refusals, revokedTokens, postdatedTokens } = this
    this.keySources = new KeySources({
      logger,
      onLoad: (succeeded) => loadCounter.withLabels(succeeded ? 'loaded' : 'failed').inc(),
      onChange: () => this.keySharing.update(),
      onSettled: (source) => this.withdrawMissingKeys(source),
    })
    this.tenants = this.createTenantVerifiers(tenants)
    const { verifiers, domains, expiryExemptTenants } = this.tenants
    const hasTenants = () => this.tenants.hasHadTenants
    if (options.upstream.disableDisconnectOnExpiry) expiryExemptTenants.add('')
    this.proxyGate = new ProxyGate({
      port: 'proxy',
      verifier: this.createVerifierIfEnabled(options.proxy, 'proxy'),
      tenants: verifiers,
      hasTenants,
      tenantDomains: domains,
      refusals,
      logger,
      revokedTokens,
      postdatedTokens,
    })
    this.upstreamGate = new PortGate({
      port: 'upstream',
      verifier: this.createVerifierIfEnabled(options.upstream, 'upstream'),
      tenants: verifiers,
      hasTenants,
      replicatesTenants: options.replicatesTenants ?? false,
      requiresTenant: tenants.length > 0,
      refusals,
      logger,
      revokedTokens,
      postdatedTokens,
      expiryExemptTenants,
    })
    const verifier = this.createVerifierIfEnabled(options.admin, 'admin')
    const gate = new PortGate({
      port: 'admin',
      isAdminPort: true,
      verifier,
      refusals,
      logger,
      revokedTokens,
      postdatedTokens,
    })
    this.adminGate = new AdminGate(gate, this.keySharing)
  }

  /** Loads the keys and the JWT library. Rejects if a key file is unusable. */
  async start(): Promise<void> {
    this.logRequirements()
    const verifiers = Array.from(this.verifiers.values(), async (verifier) => verifier.start())
    await Promise.all([this.keySources.start(), ...verifiers])
    this.keySharing.set([
      ...(['admin', 'proxy', 'upstream'] as const).map((port) =>
        this.listKeyHolders(port, this.options[port]),
      ),
      ...Array.from(this.tenants.all(), ({ id, auth }) =>
        this.listKeyHolders(`tenant ${id}`, auth, id),
      ),
    ])
  }

  /** Adds or replaces a tenant created at run time. Passing undefined deletes the tenant. */
  setTenant(id: string, tenant: TenantConfig | undefined): void {
    const name = `tenant ${id}`
    this.tenants.set(id, tenant)
    this.withdrawRemovedIssuers(name, tenant?.auth)
    this.keySharing.set([this.listKeyHolders(name, tenant?.auth, id)])
  }

  /**
   * Creates a verifier for the access tokens that an OIDC provider issues to clients of the proxy
   * port. The verifier does not check the audience; the calling code must. The provider's keys stay
   * loaded until `close` is called.
   */
  createProviderVerifier(location: IssuerLocation, readGrant: GrantReader): ProviderVerifier {
    const { jwks, leewayMs } = this.options.proxy
    const keySource = this.keySources.addIssuer(location, jwks)
    const verifierOptions = { keySource, audience: '', leewayMs, requireEndpoints: true, readGrant }
    return new ProviderVerifier(location.issuer, keySource, (issuer) =>
      this.createJwtVerifier({ ...verifierOptions, issuer }),
    )
  }

  /** Returns the ids of the tenants that have this domain in their `domains` setting. */
  getDomainClaimants(domain: string): readonly string[] {
    return this.tenants.getDomainClaimants(domain)
  }

  listContestedDomains(): ContestedDomain[] {
    return [...this.tenants.contestedDomains.values()]
  }

  /**
   * The largest clock skew allowance of any port or tenant: how long after its `exp` a token may
   * still be accepted.
   */
  get leewayMs(): number {
    return this.getAuthSections().reduce(
      (maxLeewayMs, [, auth]) => Math.max(maxLeewayMs, auth.leewayMs),
      0,
    )
  }

  /** Returns the status of each key set (JWKS). */
  keySets(): KeySetStatus[] {
    return this.keySources.keySets()
  }

  /** Returns the tenants from the configuration and those created at run time. */
  listTenants(): Iterable<TenantConfig> {
    return this.tenants.all()
  }

  /** Returns the keys for the auth section of a port, or of a tenant from `listTenants`. */
  getLoadedKeys(auth: AuthConfig): LoadedKeys[] {
    return [auth, ...auth.issuers].map((keyConfig) => ({
      keys: this.keySourcesByConfig.get(keyConfig)?.keys ?? [],
      issuer: keyConfig.issuer,
      isMapped: keyConfig !== auth,
    }))
  }

  close(): void {
    this.keySources.close()
  }

  /**
   * Returns the length of every loaded HMAC key, including those from key sets, with the name of
   * the auth section it belongs to.
   */
  hmacKeyLengths(): { auth: string; bytes: number }[] {
    return this.getAuthSections().flatMap(([name, auth]) =>
      (this.keySourcesByConfig.get(auth)?.keys ?? []).flatMap(
        ({ key: { symmetricKeySize: bytes } }) =>
          bytes === undefined ? [] : [{ auth: name, bytes }],
      ),
    )
  }

  /** Returns the auth sections of all ports and tenants, each with a display name. */
  private getAuthSections(): (readonly [string, AuthConfig])[] {
    const { proxy, upstream, admin } = this.options
    const tenants = [...this.tenants.all()]
    return [
      ['proxy.auth', proxy],
      ['upstream.auth', upstream],
      ['admin.auth', admin],
      ...tenants.map(({ id, auth }) => [`the auth section of tenant ${id}`, auth] as const),
    ]
  }

  /**
   * Logs which ports require a token. This helps operators notice a port that was left open because
   * its key came from an unset environment variable.
   */
  private logRequirements(): void {
    const { proxy, upstream, admin, tenants, logger } = this.options
    const describeRequirement = (auth: AuthConfig) => (isAuthEnabled(auth) ? 'token' : 'none')
    const isOpen = tenants.length === 0 && ![proxy, upstream, admin].some(isAuthEnabled)
    logger.info(isOpen ? 'no port requires a token' : 'authentication required', {
      proxy: describeRequirement(proxy),
      upstream: tenants.length > 0 ? `${tenants.length} tenants` : describeRequirement(upstream),
      admin: describeRequirement(admin),
    })
    for (const [name, auth] of this.getAuthSections()) this.warnIfWeakKey(name, auth)
  }

  /**
   * Logs a warning if the HMAC key is too short. The key is not rejected, because existing
   * configurations use short keys and must keep working.
   */
  private warnIfWeakKey(name: string, { hmacSecretKey: key }: AuthConfig): void {
    if (!key.isSet || key.byteLength >= HMAC_BYTES_MIN) return
    this.options.logger.warn(
      `hmac_secret_key of ${name} ${describeTooShort(HMAC_BYTES_MIN)}: tokens can be forged; ` +
        'replace it (openssl rand -hex 32), and set min_key_bytes to 32 to refuse short keys',
      { auth: name },
    )
  }

  private listKeyHolders(
    owner: string,
    auth: AuthConfig | undefined,
    tenantId?: string,
  ): [owner: string, KeyHolder[]] {
    const holders = (auth ? [auth, ...auth.issuers] : []).flatMap((config) => {
      const source = this.keySourcesByConfig.get(config)
      return source === undefined ? [] : [{ owner, tenantId, config, source }]
    })
    return [owner, holders]
  }

  private createTenantVerifiers(staticTenants: readonly TenantConfig[]): TenantVerifiers {
    const open = (auth: AuthConfig, id: string) => this.createVerifier(auth, `tenant ${id}`)
    return new TenantVerifiers({ open, close: (auth) => this.closeVerifier(auth) }, staticTenants)
  }

  private createVerifierIfEnabled(auth: AuthConfig, owner: string): TokenVerifier | undefined {
    return isAuthEnabled(auth) ? this.createVerifier(auth, owner) : undefined
  }

  /** `owner` names the port or tenant. */
  private createVerifier(auth: AuthConfig, owner: string): TokenVerifier {
    const localVerifier = hasLocalKeys(auth) ? this.createLocalVerifier(auth, owner) : undefined
    const issuerVerifiers = auth.issuers.map(
      (issuerConfig) =>
        [issuerConfig.issuer, this.createMappingVerifier(issuerConfig, auth, owner)] as const,
    )
    const verifier =
      localVerifier && issuerVerifiers.length === 0
        ? localVerifier
        : new IssuerVerifiers(new Map(issuerVerifiers), localVerifier, auth.issuer)
    this.verifiers.set(auth, verifier)
    return verifier
  }

  private createLocalVerifier(auth: AuthConfig, owner: string): JwtVerifier {
    const { audience, issuer, leewayMs, requireEndpoints } = auth
    const keySource = this.keySources.add(auth)
    this.keySourcesByConfig.set(auth, keySource)
    const trust = this.updateTrust(owner, '', {
      source: keySource,
      issuer,
      url: auth.jwks.endpoint,
    })
    return this.createJwtVerifier({
      keySource,
      trust,
      audience,
      issuer,
      leewayMs,
      requireEndpoints,
    })
  }

  private createMappingVerifier(
    keyConfig: IssuerConfig,
    { jwks, leewayMs }: AuthConfig,
    owner: string,
  ): JwtVerifier {
    const { audience } = keyConfig
    const keySource = this.keySources.addIssuer(keyConfig, jwks)
    this.keySourcesByConfig.set(keyConfig, keySource)
    const issuer = (): string[] => getAcceptedIssuers(keyConfig.issuer, keySource)
    const readGrant = createMappedGrantReader(keyConfig)
    const url = getJwksOrMetadataUrl(keyConfig).href
    return this.createJwtVerifier({
      keySource,
      trust: this.updateTrust(owner, keyConfig.issuer, { source: keySource, issuer: '', url }),
      audience,
      issuer,
      leewayMs,
      requireEndpoints: true,
      readGrant,
    })
  }

  private createJwtVerifier(
    options: Omit<JwtVerifierOptions, 'logger' | 'onVerified'>,
  ): JwtVerifier {
    const { logger } = this.options
    return new JwtVerifier({
      ...options,
      logger,
      onVerified: (method) => this.verifiedTokens.withLabels(method).inc(),
    })
  }

  private updateTrust(owner: string, issuer: string, keys: TrustedKeys): KeyTrust {
    const trusts = this.trusts.get(owner) ?? new Map<string, KeyTrust>()
    trusts.get(issuer)?.update(keys)
    const isPortKey = owner === 'proxy' || owner === 'upstream' || owner === 'admin'
    const trust = trusts.get(issuer) ?? new KeyTrust(keys, () => this.onKeysWithdrawn(), isPortKey)
    this.trusts.set(owner, trusts.set(issuer, trust))
    return trust
  }

  private withdrawMissingKeys(source: KeySource): void {
    for (const trusts of this.trusts.values())
      for (const trust of trusts.values()) if (trust.source === source) trust.withdrawMissingKeys()
  }

  /** Withdraws the issuers, or the keys of its own, that a tenant no longer has. */
  private withdrawRemovedIssuers(owner: string, auth: AuthConfig | undefined): void {
    const trusts = this.trusts.get(owner)
    const issuers = new Set(auth?.issuers.map(({ issuer }) => issuer))
    if (auth !== undefined && hasLocalKeys(auth)) issuers.add('')
    for (const [issuer, trust] of trusts ?? []) {
      if (issuers.has(issuer)) continue
      trust.withdrawAll()
      trusts?.delete(issuer)
    }
    if (trusts?.size === 0) this.trusts.delete(owner)
  }

  private closeVerifier(auth: AuthConfig): void {
    for (const keyConfig of [auth, ...auth.issuers]) {
      const source = this.keySourcesByConfig.get(keyConfig)
      if (source !== undefined) this.keySources.release(source)
      this.keySourcesByConfig.delete(keyConfig)
    }
    this.verifiers.delete(auth)
  }
}
