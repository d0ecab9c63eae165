import { readFileSync, writeFileSync } from 'node:fs'
import { getContextPath } from '#cli/contexts/context-file.ts'
import { getEndpointLogin } from '#cli/contexts/endpoint-login.ts'
import { runPiko } from '../piko/run-piko.ts'

/** A user of the node at `url`, with logins in `directory`. `approve` plays the browser. */
export function createCliUser(url: string, directory: string, approve) {
  const env = { XDG_CONFIG_HOME: directory }
  const path = getContextPath(env)
  const readFile = () => JSON.parse(readFileSync(path, 'utf8'))
  return {
    url,
    env,
    /** Runs `piko login`, and calls `visit` with each URL that it asks the user to open. */
    logIn: async ({ visit = approve, flags = [], browser = 'true' } = {}) => {
      let stderr = ''
      const visits = []
      const warn = (text) => {
        stderr += text
        const link = /^ {2}(http\S+)/m.exec(text)?.[1]
        if (link) visits.push(visit(link))
      }
      const end = await runPiko(['login', url, ...flags], {
        env: { ...env, BROWSER: browser },
        warn,
      })
      await Promise.all(visits)
      return { ...end, stderr }
    },
    /** Opens the saved login as a new command would. */
    openLogin: () =>
      getEndpointLogin({
        config: { connect: { tls: {} } },
        context: { env },
        source: { valueSources: new Map() },
      }),
    readLogin: () => readFile().contexts[0].endpoint,
    /** Makes the saved token look older to the CLI. */
    ageToken: (minutes: number) => {
      const file = readFile()
      for (const key of ['receivedAtMs', 'expiresAtMs'])
        file.contexts[0].endpoint.oidc[key] -= minutes * 60_000
      writeFileSync(path, JSON.stringify(file))
    },
  }
}
