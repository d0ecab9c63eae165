import type { JSX } from 'preact'
import type {
  TenantDocument,
  TenantWrittenDocument,
} from '#server/features/tenants/tenant-operations.ts'
import { MASK } from '#std/mask-url.ts'
import { shellQuote } from '#std/shell-quote.ts'
import { assertUnchanged } from '../api/assert-unchanged.ts'
import { Command } from '../parts/command.tsx'
import { toSentence } from '../parts/state.tsx'
import { ConfigFileLabel, FormButton } from './form-button.tsx'
import type { FormRequest, Values } from './form-operation.ts'
import type { FieldSpec, FormSpec, Preview } from './form-spec.ts'

const KEY_FIELDS = {
  hmac: 'auth.hmac_secret_key',
  rsa: 'auth.rsa_public_key',
  ecdsa: 'auth.ecdsa_public_key',
  jwks: 'auth.jwks.endpoint',
  issuers: 'auth.issuers',
}

const FIELDS: Readonly<Record<string, FieldSpec>> = {
  id: { label: 'Tenant name', hint: 'Up to 64 letters, digits, dots, underscores and hyphens.' },
  domains: {
    label: 'Domains',
    hint: 'Optional. Each endpoint is served at ENDPOINT.DOMAIN.',
  },
  hosts: { label: 'Hosts', hint: 'Optional. The custom host names that its agents may register.' },
  [KEY_FIELDS.ecdsa]: {
    label: 'Public key',
    hint: 'Optional. The ECDSA key that "piko key generate tenant.pem" prints.',
    file: { flag: '--auth.ecdsa-public-key-file', name: 'tenant-public.pem' },
  },
  'limits.endpoints': { label: 'Endpoint limit', hint: 'Per node. 0 is unlimited.' },
  'limits.bytes_per_second': { isByteSize: true, hint: 'Per node, such as 20MiB. 0 is unlimited.' },
  [KEY_FIELDS.rsa]: { file: { flag: '--auth.rsa-public-key-file', name: 'tenant-rsa.pem' } },
  [KEY_FIELDS.hmac]: { file: { flag: '--auth.hmac-secret-key-file', name: 'tenant.key' } },
}

export function AddTenant(): JSX.Element {
  return <FormButton label="Add tenant" getSpec={buildCreateSpec} />
}

function buildCreateSpec(): FormSpec {
  return {
    title: 'Add a tenant',
    submitLabel: 'Create tenant',
    note: 'A tenant needs no key. Paste its public key only if it signs its own tokens.',
    operation: 'createTenant',
    command: 'tenant create',
    argument: 'id',
    fields: FIELDS,
    renderResult: (response, values) =>
      Object.values(KEY_FIELDS).some((name) => name in values) ? (
        renderWarnings(response)
      ) : (
        <NextSteps id={values['id'] as string} />
      ),
  }
}

function renderWarnings(response: unknown): JSX.Element | undefined {
  const { warnings } = response as TenantWrittenDocument
  if (warnings === undefined) return undefined
  return (
    <>
      <p>The tenant is saved.</p>
      {warnings.map((text) => (
        <p key={text} class="notice">
          {toSentence(text)}
        </p>
      ))}
    </>
  )
}

function NextSteps({ id }: { id: string }): JSX.Element {
  const flag = `--tenant=${shellQuote(id)}`
  return (
    <>
      <p>The tenant is created. Enroll its agents with a join key:</p>
      <Command text={`piko join-key create ${flag} --names my-device`} />
      <p>
        Or sign a token for it with the key that <code>upstream.auth</code> verifies:
      </p>
      <Command text={`piko token create --key-file signing.pem ${flag} --listen '*'`} />
    </>
  )
}

export function TenantActions({ tenant }: { tenant: TenantDocument }): JSX.Element {
  const { id, source, keys } = tenant
  if (source === 'file') return <ConfigFileLabel />
  const form = {
    argument: 'id',
    fixed: { id },
    fields: FIELDS,
    checkVersion: async (api) =>
      assertUnchanged(api, `/tenants/${encodeURIComponent(id)}`, toValues(tenant), toValues),
  } satisfies Partial<FormSpec>
  const getEditSpec = (): FormSpec => ({
    ...form,
    title: `Edit tenant ${id}`,
    submitLabel: 'Save tenant',
    note:
      'Nothing is saved if someone else changes the tenant first. ' +
      `${MASK} stands for a key that is set.`,
    operation: 'updateTenant',
    command: 'tenant update',
    renderResult: renderWarnings,
    // Show a secret key prominently, since adding a public key does not replace it.
    fields: keys.includes('hmac')
      ? { ...FIELDS, [KEY_FIELDS.hmac]: { ...FIELDS[KEY_FIELDS.hmac], label: 'Secret key' } }
      : FIELDS,
    initial: toValues(tenant),
    prepare: (values) => unsetEmptyAuth(tenant, values),
    preview: async (_api, request) => previewKeyRemoval(request),
  })
  const getDeleteSpec = (): FormSpec => ({
    ...form,
    title: `Delete tenant ${id}`,
    submitLabel: 'Delete tenant',
    note: 'This closes its tunnels, and deletes its devices, join keys and network services.',
    operation: 'deleteTenant',
    command: 'tenant delete',
  })
  return (
    <span class="actions">
      <FormButton label="Edit" getSpec={getEditSpec} />
      <FormButton label="Delete" getSpec={getDeleteSpec} />
    </span>
  )
}

function toValues({ since, keys, domains, hosts, limits }: TenantDocument): Values {
  return {
    since,
    domains,
    hosts,
    ...Object.fromEntries(keys.map((kind) => [KEY_FIELDS[kind], MASK])),
    ...Object.fromEntries(
      Object.entries(limits).map(([name, limit]) => [`limits.${name}`, limit || undefined]),
    ),
  }
}

/** The API rejects an `auth` section without a key, so the last key goes with its section. */
function unsetEmptyAuth({ keys }: TenantDocument, values: Values): Values {
  const unset = (values['unset'] ?? []) as readonly string[]
  const hasKey =
    keys.some((kind) => !unset.includes(KEY_FIELDS[kind])) ||
    Object.values(KEY_FIELDS).some((name) => name in values)
  if (hasKey || keys.length === 0) return values
  return { ...values, unset: ['auth', ...unset.filter((name) => !name.startsWith('auth.'))] }
}

function previewKeyRemoval({ body }: FormRequest): Preview | undefined {
  const { unset = [] } = body as { unset?: readonly string[] }
  if (!unset.some((name) => name.startsWith('auth'))) return undefined
  const warnings = ['Tokens signed with the removed key will stop working.']
  if (unset.includes('auth'))
    warnings.push(
      'The tenant will have no key of its own, so the server’s keys will verify its tokens.',
    )
  return { notices: [], warnings }
}
