import type { Field } from '#io/config/schema/field.ts'
import { section } from '#io/config/schema/section.ts'
import { text } from '#io/config/schema/text-fields.ts'
import type { Query } from './api-session.ts'

/** A flag that narrows a list. */
export function filter(help: string): Field<string> {
  return text({ ifEmpty: 'harmless', help })
}

export const searchFilter = filter(
  'Show only entries containing this text, or the whole label name=value (case-insensitive).',
)
export const tenantFilter = filter('Filter by tenant.')
export const endpointFilter = filter('Filter by endpoint.')
export const nodeFilter = filter('Filter by node.')

export const tenantFlag = text({ ifEmpty: 'refused', help: 'Tenant that it belongs to.' })

export function tenantQuery({ tenant }: { readonly tenant: string }): Query {
  return { tenant }
}

/** The flags and the query of a command whose argument may belong to a tenant. */
export const IN_TENANT = { flags: section({ tenant: tenantFlag }), query: tenantQuery }
