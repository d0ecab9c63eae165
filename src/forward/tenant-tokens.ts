import { existsSync, readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { readPikoToken } from '#io/jwt/piko-token.ts'
import { readValueFile } from '#io/config/schema/secret-file.ts'
import type { SecretText } from '#io/config/schema/secret-text.ts'
import { PikoError } from '#sdk/connect/piko-error.ts'
import { describeError } from '#std/errors.ts'
import { normalizeToken } from '#std/key-text.ts'

/** The settings that determine where tokens come from. */
interface TokenSettings {
  readonly tokenDir: string
  readonly connect: { readonly tenantId: string; readonly token: SecretText }
}

/** A directory can change twice within this time and keep its modification time. */
const MTIME_RESOLUTION_MS = 2_000

/** Finds each tenant's token. Files are read on every use, so that changes apply at once. */
export class TenantTokens {
  private readonly getConfig: () => TokenSettings
  /** The file names in `token_dir` that have capitals, as of the directory's `version`. */
  private mixedCase = { version: '', names: [] as readonly string[] }

  constructor(getConfig: () => TokenSettings) {
    this.getConfig = getConfig
  }

  /** Returns the file with the tenant's token, or undefined if `connect.token` applies. */
  findFile(tenantId: string, tokenFile = ''): string | undefined {
    const { connect, tokenDir } = this.getConfig()
    if (tokenFile !== '') return tokenFile
    const isInDirectory = tenantId !== '' && tokenDir !== ''
    if (tenantId === connect.tenantId && (connect.token.isSet || !isInDirectory)) return undefined
    if (isInDirectory) return join(tokenDir, `${tenantId}.token`)
    // The node may not require a token.
    if (!connect.token.isSet) return undefined
    throw noToken(
      tenantId,
      tenantId === '' ? `connect.tenant_id is ${connect.tenantId}` : 'token_dir is not set',
    )
  }

  /** Returns the tenant's token. Throws a PikoError if there is none. */
  read(tenantId: string, tokenFile = ''): string {
    const path = this.findFile(tenantId, tokenFile)
    if (path === undefined) return this.getConfig().connect.token.reveal()
    const content = readValueFile(path)
    if ('refused' in content) throw noToken(tenantId, `${path} ${content.refused}`)
    const token = normalizeToken(content.text)
    if (tenantId !== '') checkTenantClaim(token, tenantId, path)
    return token
  }

  /** Returns why `read` would fail now, if it would. */
  findError(tenantId: string, tokenFile: string): string | undefined {
    try {
      this.read(tenantId, tokenFile)
      return undefined
    } catch (error) {
      return describeError(error)
    }
  }

  isDirectoryMissing(): boolean {
    const { tokenDir } = this.getConfig()
    return tokenDir !== '' && !existsSync(tokenDir)
  }

  /** Like `read`, for a tenant from a host name, which the client may have lowercased. */
  readForHost(tenantId: string): string {
    const twin = this.listMixedCase().find((name) => name.toLowerCase() === `${tenantId}.token`)
    if (twin !== undefined) {
      const hint = 'an ID with capitals needs a fixed port'
      throw noToken(tenantId, `the name is ambiguous, because ${twin} exists; ${hint}`)
    }
    const token = this.read(tenantId)
    // Without a tenant header, the node would take the tenant from the token.
    if (tenantId === '') checkTenantClaim(token, tenantId, 'connect.token')
    return token
  }

  private listMixedCase(): readonly string[] {
    const { tokenDir } = this.getConfig()
    if (tokenDir === '') return []
    try {
      const { ino, mtimeMs } = statSync(tokenDir)
      const isSettled = Math.abs(Date.now() - mtimeMs) > MTIME_RESOLUTION_MS
      const version = `${tokenDir} ${ino} ${mtimeMs} ${isSettled}`
      if (!isSettled || version !== this.mixedCase.version) {
        const names = readdirSync(tokenDir).filter((name) => /[A-Z]/.test(name))
        this.mixedCase = { version, names }
      }
      return this.mixedCase.names
    } catch {
      // `read` reports a missing directory.
      return []
    }
  }
}

function checkTenantClaim(token: string, tenantId: string, source: string): void {
  const claim = readPikoToken(token).restrictions.tenantId
  if (claim !== undefined && claim !== tenantId)
    throw noToken(tenantId, `${source} is for tenant ${claim}`)
}

function noToken(tenantId: string, reason: string): PikoError {
  const owner = tenantId === '' ? 'endpoints without a tenant' : `tenant ${tenantId}`
  return new PikoError('token-failed', `no token for ${owner}: ${reason}`, { status: 403 })
}
