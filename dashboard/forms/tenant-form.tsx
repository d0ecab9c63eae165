import type { JSX } from 'preact'
import type {
  TenantDocument,
  TenantWrittenDocument,
} from '#server/features/tenants/tenant-operations.ts'
import { MASK } from '#std/mask-url.ts'
import { shellQuote } from '#std/shell-quote.ts'
import { Command } from '../parts/command.tsx'
import { toSentence } from '../parts/state.tsx'
import { ConfigFileLabel, FormButton } from './form-button.tsx'
import type { FieldSpec, FormSpec } from './form-spec.ts'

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
  [KEY_FIELDS.ecdsa]: {
    label: 'Public key',
    hint: 'Optional. The ECDSA key that "piko key generate tenant.pem" prints.',
    file: { flag: '--auth.ecdsa-public-key-file', name: 'tenant-public.pem' },
  },
  'limits.endpoints': { label: 'Endpoint limit', hint: 'Per node. 0 is unlimited.' },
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
  const { id, source, keys, domains, hosts, limits } = tenant
  if (source === 'file') return <ConfigFileLabel />
  const form = { argument: 'id', fixed: { id }, fields: FIELDS }
  const getEditSpec = (): FormSpec => ({
    ...form,
    title: `Edit tenant ${id}`,
    submitLabel: 'Save tenant',
    note: `Only the fields that you change are saved. ${MASK} stands for a key that is set.`,
    operation: 'updateTenant',
    command: 'tenant update',
    renderResult: renderWarnings,
    // Show a secret key prominently, since adding a public key does not replace it.
    fields: keys.includes('hmac')
      ? { ...FIELDS, [KEY_FIELDS.hmac]: { ...FIELDS[KEY_FIELDS.hmac], label: 'Secret key' } }
      : FIELDS,
    initial: {
      domains,
      hosts,
      ...Object.fromEntries(keys.map((kind) => [KEY_FIELDS[kind], MASK])),
      ...Object.fromEntries(
        Object.entries(limits).map(([name, limit]) => [`limits.${name}`, limit || undefined]),
      ),
    },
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
