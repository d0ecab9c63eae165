/**
 * The system tests in `make test`: a few cheap files for each directory of test/system. All other
 * files, including new ones, run in `make test-system`.
 */
export const QUICK_SYSTEM_TESTS = Object.entries({
  access: ['access-records', 'accounts', 'revoked-connections'],
  admin: ['api-events', 'audit', 'durable-records', 'http-admin'],
  agent: ['agent-loss', 'agent-state-directory', 'agent-workers', 'inspector'],
  cli: ['contexts', 'status-output'],
  cluster: ['cluster-relay'],
  http: ['http1-aborts', 'http1-messages', 'http1-upgrades', 'http2', 'http2-services'],
  routing: ['custom-domains', 'single-port'],
  sdk: ['sdk-dial', 'sdk-http2', 'sdk-requests', 'sdk-serve'],
  security: ['web-pages'],
  tcp: ['tcp-route'],
  telemetry: ['access-log', 'health-metrics'],
  tls: ['acme-serving'],
  tunnels: ['go-agent', 'go-node'],
}).flatMap(([area, names]) => names.map((name) => `test/system/${area}/${name}.test.ts`))
