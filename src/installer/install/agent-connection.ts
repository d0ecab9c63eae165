import { resolve } from 'node:path'
import { agentConfig } from '#agent/settings.ts'
import { configFlags, loadArguments, loadConfig } from '#io/config/read/load-config.ts'
import { section } from '#io/config/schema/section.ts'
import type { ClientTlsOptions } from '#io/net/tls/client-tls.ts'
import type { AgentInvocation } from './installed-agents.ts'
import { splitAgentArguments } from './listener-files.ts'

/** How an agent reaches its server. It has no token. */
export interface AgentConnection {
  readonly url: string
  readonly proxyUrl: string
  readonly tls: ClientTlsOptions
}

/** Resolves an agent's connection settings. Every file is read through `readFile`. */
export function readAgentConnection(
  { argv, env, cwd }: AgentInvocation,
  readFile: (path: string) => string,
): AgentConnection {
  const read = (path: string): string => readFile(resolve(cwd, path))
  const { agentFlags, fileFlags } = splitAgentArguments(argv)
  const { path: file, expandEnv } = loadArguments(configFlags, fileFlags).config.config
  const { connect } = loadConfig(section(agentConfig.fields), {
    argv: agentFlags,
    env,
    expandEnv,
    files: 'skip',
    ...(file !== '' && { file, content: { text: read(file) } }),
  })
  const { cert, key, rootCas, serverName, insecureSkipVerify } = connect.tls
  return {
    url: connect.url,
    proxyUrl: connect.proxyUrlFile === '' ? connect.proxyUrl : read(connect.proxyUrlFile).trim(),
    tls: {
      ...(cert !== '' && { cert: read(cert), key: read(key) }),
      ...(rootCas !== '' && { rootCas: read(rootCas) }),
      ...(serverName !== '' && { serverName }),
      insecureSkipVerify,
    },
  }
}
