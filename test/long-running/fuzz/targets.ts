import type { FuzzTarget } from './fuzz-target.ts'
import { clientHello } from './targets/client-hello.ts'
import { configFile, configFlags } from './targets/config.ts'
import { dnsQuery } from './targets/dns-query.ts'
import { edgeHttp1 } from './targets/edge-http1.ts'
import { edgeHttp2 } from './targets/edge-http2.ts'
import { gossipCodec, gossipNode } from './targets/gossip.ts'
import { hpack } from './targets/hpack.ts'
import { http1Body, http1Response } from './targets/http1-body.ts'
import { http1Head } from './targets/http1-head.ts'
import { http2 } from './targets/http2.ts'
import { jwks } from './targets/jwks.ts'
import { jwt } from './targets/jwt.ts'
import { websocket } from './targets/websocket.ts'
import { yamux } from './targets/yamux.ts'

/** All interfaces for untrusted input, and for configuration. */
export const TARGETS: readonly FuzzTarget[] = [
  http1Head,
  http1Body,
  http1Response,
  hpack,
  edgeHttp1,
  edgeHttp2,
  http2,
  clientHello,
  dnsQuery,
  websocket,
  yamux,
  gossipCodec,
  gossipNode,
  configFile,
  configFlags,
  jwt,
  jwks,
]
