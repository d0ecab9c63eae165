import { comment, formatYaml, type Mapping } from './format-yaml.ts'
import type { Keys } from './generate-keys.ts'
import { splitImage } from './image-reference.ts'
import { ADMIN_LOGIN, formatDnsRecords, type Plan, quotePath } from './next-steps.ts'
import { buildNodeSettings, CONTAINER_PORTS } from './node-settings.ts'
import { readRootCas } from './read-root-cas.ts'
import { formatChart, isPublished } from './release-location.ts'
import { type InitConfig, isBehindController, listEndpointDomains } from './settings.ts'

const ROOT_CAS_DIR = '/etc/piko/acme'
const KUBECTL = 'kubectl --namespace piko'
const HTTPS_ONLY_ANNOTATIONS = { 'traefik.ingress.kubernetes.io/router.tls': 'true' }
const GATEWAY_LIMIT_NOTE =
  'The Gateway must allow a connection for every tunnel. For Envoy Gateway, the chart adds a\n' +
  '   BackendTrafficPolicy that raises the limit. For others, see docs/manage/load-balancers.md.'

/** Plans a cluster that the Helm chart installs. The chart generates the cluster secret. */
export function planKubernetes(config: InitConfig, keys: Keys): Plan {
  const values = formatYaml(formatHeader(config), buildValues(config))
  return {
    files: { 'values.yaml': values, ...keys.operator, ...keys.public },
    secrets: Object.keys(keys.operator),
    settingsFile: 'values.yaml',
    steps: [
      formatInstallStep(config),
      formatDnsStep(config),
      `Forward the admin port in another terminal, then log in and check the cluster.
   Expect a warning about the ports that have no TLS inside Kubernetes.

    ${KUBECTL} port-forward service/piko-admin 8002:admin
    ${ADMIN_LOGIN} ${quotePath(config, 'admin.token')}
    piko server doctor`,
    ],
  }
}

function formatHeader(config: InitConfig): string {
  const flags = `--namespace piko ${formatFileFlags(config)}`
  const command = `helm upgrade --install piko ${formatChart('piko')} ${flags}`
  return `Values for the piko Helm chart. This file has no secrets, so it is safe to commit.
To apply an edit, run this where you ran "piko init":
  ${command}${isPublished() ? '\nWhen you upgrade Piko, update --version here too.' : ''}`
}

function formatFileFlags(config: InitConfig): string {
  return (
    `--values ${quotePath(config, 'values.yaml')} ` +
    `--set-file publicKeys.signing=${quotePath(config, 'public.pem')},` +
    `publicKeys.admin=${quotePath(config, 'admin-public.pem')}`
  )
}

function buildValues(config: InitConfig): Mapping {
  const { rootCas } = config.acme
  return {
    ...(config.image !== '' && { image: splitImage(config.image) }),
    replicaCount: 3,
    state: comment('A volume for each node, with certificates, revocations and rules.', {
      enabled: true,
      size: '1Gi',
    }),
    clusterSecret: comment(
      'The chart generates the cluster secret. Argo CD and "helm template" would replace it on\n' +
        'every render, so for those, create the Secret piko-cluster and name it here.',
      { existingSecret: '' },
    ),
    requirePublicKeys: comment(
      'Turns on authentication with public.pem and admin-public.pem, which Helm needs every time.',
      true,
    ),
    ...(isBehindController(config) ? buildRoute(config) : buildLoadBalancer(config)),
    config: buildNodeSettings(config, {
      publicKey: () => ({}),
      paths: { rootCas: rootCas && `${ROOT_CAS_DIR}/ca.pem` },
      addresses: {},
    }),
    ...(rootCas !== '' && buildRootCasVolume(readRootCas(rootCas))),
  }
}

function buildLoadBalancer({ privateProxy, wildcard }: InitConfig): Mapping {
  const service = {
    type: 'LoadBalancer',
    port: 443,
    externalTrafficPolicy: comment('Preserves client IPs.', 'Local'),
  }
  if (privateProxy) return { service: { upstream: service } }
  return {
    service: { proxy: service },
    server: {
      redirectPort: comment('Port 80 of the load balancer.', CONTAINER_PORTS.redirect),
      ...(wildcard && { dnsPort: comment('Port 53, for UDP and TCP.', CONTAINER_PORTS.dns) }),
    },
  }
}

/** Routes all public host names to one port, so that every URL works as with a load balancer. */
function buildRoute(config: InitConfig): Mapping {
  const { ingress, gateway, tlsSecret, privateProxy } = config
  const hosts = listHosts(config)
  if (ingress !== '') {
    const annotations = comment(
      'Turns off plain HTTP in Traefik. Make any other controller redirect or refuse it.',
      HTTPS_ONLY_ANNOTATIONS,
    )
    const values = { enabled: true, className: ingress, hosts, tlsSecret, annotations }
    return { [privateProxy ? 'upstreamIngress' : 'ingress']: values }
  }
  const values = { enabled: true, parentRefs: [parseGateway(gateway)], hostnames: hosts }
  const tunnelHostname = comment("Gives agents' tunnels a route of their own.", hosts[0])
  return {
    ...(privateProxy
      ? { upstreamHttpRoute: values }
      : { httpRoute: { ...values, tunnelHostname } }),
    envoyGateway: comment(
      'If Envoy Gateway is installed, raises its limit of 1,024 connections. "helm template"\n' +
        'needs --api-versions gateway.envoyproxy.io/v1alpha1/BackendTrafficPolicy for this.',
      { enabled: true },
    ),
  }
}

function listHosts(config: InitConfig): string[] {
  return [config.domain.toLowerCase(), ...listEndpointDomains(config).map((name) => `*.${name}`)]
}

/** Without a port, the route would also attach to the Gateway's plain HTTP listeners. */
function parseGateway(gateway: string): { name: string; namespace?: string; port: number } {
  const [path = '', port = '443'] = gateway.split(':')
  const [first = '', second] = path.split('/')
  const parent = second === undefined ? { name: first } : { name: second, namespace: first }
  return { ...parent, port: Number(port) }
}

function buildRootCasVolume(certificates: string): Mapping {
  const name = 'piko-acme-ca'
  const metadata = { name, namespace: '{{ .Release.Namespace }}' }
  return {
    extraObjects: comment('The CA certificates for config.acme.root_cas.', [
      { apiVersion: 'v1', kind: 'ConfigMap', metadata, data: { 'ca.pem': certificates } },
    ]),
    extraVolumes: [{ name, configMap: { name } }],
    extraVolumeMounts: [{ name, mountPath: ROOT_CAS_DIR, readOnly: true }],
  }
}

function formatInstallStep(config: InitConfig): string {
  const secret = '--from-literal=cluster-secret="$(openssl rand -hex 32)"'
  const chart = formatChart('piko')
  const pathHint = isPublished() ? '' : ' Its path here is relative to the Piko repository.'
  return `Install the chart.${pathHint}
   ${describeCertificates(config)}

    helm install piko ${chart} --namespace piko --create-namespace ${formatFileFlags(config)}
    ${KUBECTL} rollout status statefulset/piko --timeout 10m

   For GitOps instead, set clusterSecret.existingSecret to piko-cluster in values.yaml. Commit that
   file, public.pem and admin-public.pem, and pass the two key files as the values
   publicKeys.signing and publicKeys.admin. Create the Secret once:

    kubectl create namespace piko
    ${KUBECTL} create secret generic piko-cluster ${secret}`
}

function describeCertificates(config: InitConfig): string {
  if (!isBehindController(config))
    return "By installing it, you accept the certificate authority's terms."
  const certificate = `have a certificate for\n   ${listHosts(config).join(' and ')}.`
  if (config.gateway !== '')
    return (
      `Gateway port ${parseGateway(config.gateway).port} must allow routes from the namespace ` +
      `piko, and ${certificate}\n   ${GATEWAY_LIMIT_NOTE}`
    )
  return config.tlsSecret === ''
    ? `Without --tls-secret, the ingress controller must serve HTTPS and ${certificate}`
    : `The Secret ${config.tlsSecret} in the namespace piko must ${certificate}`
}

function formatDnsStep(config: InitConfig): string {
  const notes = ['If the address is a host name, create a CNAME record instead of the A record.']
  if (config.wildcard) {
    notes.push(
      'In that case, point the NS record and config.acme.dns.name_server at that host name.',
    )
  }
  if (!isBehindController(config))
    notes.push('Certificates arrive within a few minutes of the DNS change.')
  return `Find the public address, and add it to your DNS zone:

    ${formatAddressCommand(config)}

${formatDnsRecords(config, 'the public address')}

   ${notes.join('\n   ')}`
}

function formatAddressCommand({ ingress, gateway, privateProxy }: InitConfig): string {
  if (ingress !== '') return `${KUBECTL} get ingress piko${privateProxy ? '-upstream' : ''}`
  if (gateway === '') return `${KUBECTL} get service piko-${privateProxy ? 'upstream' : 'proxy'}`
  const { name, namespace = 'piko' } = parseGateway(gateway)
  return `kubectl --namespace ${namespace} get gateway ${name}`
}
