import type { Mutant } from './mutant.ts'

const tests = ['test/system/routing/host-paths.test.ts']

/** Mutants in the paths of a host, and in the base path of a service. */
export const PATH_MUTANTS: readonly Mutant[] = [
  {
    name: 'odd-path-goes-to-neighbour',
    file: 'src/server/ingress/hosts/host-paths.ts',
    search: "if (match === 'no') continue",
    replace: "if (match !== 'yes') continue",
    why: 'A public endpoint serves another spelling of the path of a private one.',
    tests,
  },
  {
    name: 'rules-judge-prefixed-path',
    file: 'src/server/ingress/access/access-control.ts',
    search: 'mount ? toMountedRequest(request, mount) : request',
    replace: 'request',
    why: 'A rule for /admin misses /api/admin, which its service gets as /admin.',
    tests,
  },
  {
    name: 'session-beside-public-endpoint',
    file: 'src/server/ingress/access/access-control.ts',
    search: '!hosts.hasPathRules',
    replace: 'true',
    why: 'The scripts of a public endpoint use the sessions of its neighbours.',
    tests,
  },
  {
    name: 'destination-not-checked',
    file: 'src/core/http/path-headers.ts',
    search: 'if (!hasResourceHeaders(headers)) return []',
    replace: 'return []',
    why: 'A WebDAV COPY overwrites a file outside the open path.',
    tests: ['test/infrastructure/webdav.test.ts'],
  },
  {
    name: 'base-path-left',
    file: 'src/agent/service/service-request.ts',
    search: "target !== '*' && parseRequestPath(target) === ANY_PATH",
    replace: 'false',
    why: 'A request climbs out of the path in the address of a service.',
    tests,
  },
]
