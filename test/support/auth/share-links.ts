import type { HostPort } from '#std/host-port.ts'
import { send } from '../http/http-client.ts'
import { secondsFromNow, type SigningKey, signToken } from './token-keys.ts'

/** The token of a link for the endpoint in the first label of the host, valid for ten minutes. */
export async function linkToken(key: SigningKey, host: string, { piko = {}, ...claims } = {}) {
  const place = { link: host, connect: host.split('.')[0], ...piko }
  return signToken(key, { exp: secondsFromNow(600), ...claims, piko: place })
}

/** A request as a browser sends it for a page. */
export async function visit(proxy: HostPort, host: string, path: string, headers = {}) {
  const ofPage = { 'sec-fetch-mode': 'navigate', 'sec-fetch-site': 'cross-site' }
  return send(proxy, { path, headers: { host, 'x-piko-endpoint': '', ...ofPage, ...headers } })
}

/** Opens a link, and resolves with the headers of its session. */
export async function openLink(proxy: HostPort, host: string, token: string, path = '/') {
  const { status, headers } = await visit(proxy, host, `${path}?piko-link=${token}`)
  if (status !== 303) throw new Error(`the link got a ${status}`)
  return { cookie: headers['set-cookie'].map((line) => line.split(';')[0]).join('; ') }
}
