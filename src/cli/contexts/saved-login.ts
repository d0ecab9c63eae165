import type { Environment } from '#io/config/read/expand-env.ts'
import { PikoError } from '#sdk/connect/piko-error.ts'
import { type Login, readContexts } from './context-file.ts'
import { updateContexts } from './update-contexts.ts'

/**
 * One context's endpoint login in the file that all processes share. It is bound to a URL and
 * tenant, so that a running command never picks up a token for another cluster.
 */
export class SavedLogin {
  readonly env: Environment
  private readonly key: LoginKey

  constructor(env: Environment, key: LoginKey) {
    this.env = env
    this.key = key
  }

  /** Reads the login. Throws a PikoError if it has been deleted. */
  read(): Login {
    const { contextName, url, tenantId } = this.key
    const login = readContexts(this.env).contexts.find(({ name }) => name === contextName)?.endpoint
    if (login?.url === url && login.tenantId === tenantId) return login
    const text = `you have logged out, or your login was revoked; run piko login ${url}`
    throw new PikoError('unauthorized', text)
  }

  /** Replaces or deletes the login, unless a logout or a new login has removed `token`. */
  async replace(token: string, replacement: Login | undefined): Promise<void> {
    await updateContexts(this.env, (file) => ({
      ...file,
      contexts: file.contexts.map((saved) => {
        const { endpoint, ...rest } = saved
        if (saved.name !== this.key.contextName || endpoint?.token !== token) return saved
        return { ...rest, ...(replacement && { endpoint: replacement }) }
      }),
    }))
  }
}

interface LoginKey extends Pick<Login, 'url' | 'tenantId'> {
  readonly contextName: string
}
