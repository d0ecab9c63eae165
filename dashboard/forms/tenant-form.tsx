import type { JSX } from 'preact'
import type { TenantDocument } from '../../src/server/features/tenants/tenant-operations.ts'
import { MASK } from '../../src/std/mask-url.ts'
import { shellQuote } from '../../src/std/shell-quote.ts'
import { Command } from '../parts/command.tsx'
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
    hint: 'The ECDSA key that "piko key generate tenant.pem" prints.',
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
  // Unlike `crypto.subtle`, this also works on an admin port without TLS.
  const bytes = crypto.getRandomValues(new Uint8Array(32))
  const secret = Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('')
  return {
    title: 'Add a tenant',
    submitLabel: 'Create tenant',
    note:
      'A tenant signs its own tokens, so it needs a key. Paste its public key, or leave that ' +
      'field empty to get a new secret key.',
    operation: 'createTenant',
    command: 'tenant create',
    argument: 'id',
    fields: FIELDS,
    prepare: (values) =>
      Object.values(KEY_FIELDS).some((name) => name in values)
        ? values
        : { ...values, [KEY_FIELDS.hmac]: secret },
    renderResult: (_, values) =>
      values[KEY_FIELDS.hmac] === secret ? (
        <NewSecret id={values['id'] as string} secret={secret} />
      ) : undefined,
  }
}

function NewSecret({ id, secret }: { id: string; secret: string }): JSX.Element {
  return (
    <>
      <p>
        The tenant is created. Save its secret key as <code>tenant.key</code>.{' '}
        <strong>The key is shown only once.</strong>
      </p>
      <Command text={secret} />
      <p>The tenant signs a token with that key:</p>
      <Command text="piko token create --key-file tenant.key > tenant.token" />
      <p>Its agents connect with these flags:</p>
      <Command text={`--connect.tenant-id=${shellQuote(id)} --connect.token-file=tenant.token`} />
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
