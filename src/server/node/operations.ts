import { ADDRESS_OPERATIONS, type AddressSource } from '../features/nodes/address-operations.ts'
import { BLOCK_OPERATIONS, type BlockSource } from '../features/blocks/block-operations.ts'
import { CAPTURE_OPERATIONS, type CaptureSource } from '../features/inspector/capture-operations.ts'
import { CLUSTER_OPERATIONS, type ClusterSource } from '../features/nodes/cluster-operations.ts'
import { CONFIG_OPERATIONS, type ConfigurationSource } from '../features/nodes/config-operations.ts'
import {
  ENDPOINT_OPERATIONS,
  type EndpointSource,
} from '../features/presence/endpoint-operations.ts'
import { EVENT_OPERATIONS, type EventSource } from '../features/event-feed/event-operations.ts'
import { LIMIT_OPERATIONS, type LimitSource } from '../features/limits/limit-operations.ts'
import { NODE_OPERATIONS, type NodeActionSource } from '../features/nodes/node-operations.ts'
import { openApiDocument } from '../admin/api/open-api.ts'
import { operation, type Operation } from '../admin/api/operation.ts'
import { REQUEST_OPERATIONS, type RequestSource } from '../features/inspector/request-operations.ts'
import { table } from '../admin/api/schema.ts'
import { SHARE_OPERATIONS, type ShareSource } from '../features/shares/share-operations.ts'
import { TENANT_OPERATIONS, type TenantSource } from '../features/tenants/tenant-operations.ts'
import { TOKEN_OPERATIONS, type TokenSource } from '../features/revocations/token-operations.ts'
import { TRAFFIC_OPERATIONS, type TrafficSource } from '../features/traffic/traffic-operations.ts'
import { TUNNEL_OPERATIONS, type TunnelSource } from '../features/presence/tunnel-operations.ts'
import { USAGE_OPERATIONS, type UsageSource } from '../features/usage/usage-operations.ts'

/**
 * The parts of the node that the API reads and changes. Each file of operations declares the
 * interface that it needs; src/server/node/admin-parts.ts provides all of them.
 */
export interface ApiSource
  extends
    ClusterSource,
    AddressSource,
    EndpointSource,
    NodeActionSource,
    TunnelSource,
    TrafficSource,
    UsageSource,
    EventSource,
    RequestSource,
    CaptureSource,
    LimitSource,
    ConfigurationSource,
    BlockSource,
    ShareSource,
    TenantSource,
    TokenSource {}

const getOpenApi = operation({
  id: 'getOpenApi',
  method: 'GET',
  path: '/openapi.json',
  scope: 'read',
  summary: 'This document.',
  response: table('An OpenAPI document (3.1).', { json: {} }),
  respond: () => openApiDocument(OPERATIONS),
})

/**
 * Every operation of the API. Routing, the checks of values, `docs/reference/openapi.json` and the
 * table in `docs/reference/api.md` follow from it.
 */
export const OPERATIONS: readonly Operation<ApiSource>[] = [
  ...CLUSTER_OPERATIONS,
  ...ADDRESS_OPERATIONS,
  ...NODE_OPERATIONS,
  ...ENDPOINT_OPERATIONS,
  ...TUNNEL_OPERATIONS,
  ...TRAFFIC_OPERATIONS,
  ...USAGE_OPERATIONS,
  ...EVENT_OPERATIONS,
  ...REQUEST_OPERATIONS,
  ...CAPTURE_OPERATIONS,
  ...LIMIT_OPERATIONS,
  ...CONFIG_OPERATIONS,
  ...BLOCK_OPERATIONS,
  ...SHARE_OPERATIONS,
  ...TENANT_OPERATIONS,
  ...TOKEN_OPERATIONS,
  getOpenApi,
]
