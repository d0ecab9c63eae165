import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { text } from 'node:stream/consumers'
import { parse } from 'yaml'
import { readCertificate } from '../support/tls/certificates.ts'

/**
 * A program that serves the part of GitHub's API that `gh release` calls. Its only release is in
 * `stateFile`, where a test can read and change it.
 */
const { host, stateFile, ...files } = parse(readFileSync(process.argv[2], 'utf8'))
const url = `https://${host}/api/v3/repos/Example/Piko/releases/1`

/** Returns the response's body, or undefined for 404. */
function respond(state, method, { pathname, searchParams }, body) {
  const { release } = state
  if (pathname.endsWith('/graphql')) {
    const summary = release ? { databaseId: 1, isDraft: release.draft } : null
    return {
      data: { repository: body.includes('ref(') ? { ref: { id: 'a' } } : { release: summary } },
    }
  }
  if (pathname.includes('/tags/')) return release?.draft ? undefined : release
  if (pathname.endsWith('/assets')) {
    const name = searchParams.get('name')
    release.assets = release.assets.filter((asset) => asset.name !== name)
    const asset = { name, state: 'uploaded', url: `${url}/assets?name=${name}` }
    if (method === 'POST') release.assets.push(asset)
    return asset
  }
  if (method === 'POST') state.release = { id: 1, url, upload_url: `${url}/assets`, assets: [] }
  return body === '' ? release : Object.assign(state.release, JSON.parse(body))
}

const server = createServer(readCertificate(files), (request, response) => {
  void text(request).then((body) => {
    const state = JSON.parse(readFileSync(stateFile, 'utf8'))
    const result = respond(state, request.method, new URL(request.url, url), body)
    writeFileSync(stateFile, JSON.stringify(state))
    response.writeHead(result === undefined ? 404 : 200, { 'content-type': 'application/json' })
    return response.end(JSON.stringify(result ?? {}))
  })
})
server.listen(Number(new URL(url).port), '127.0.0.1', () => process.stdout.write('listening\n'))
