/** The reference of the fields of config entries, from their field tables. */
import { type ConfigKind, ENTRY_FIELDS } from '../../src/model/config-entries/config-entry.ts'
import { bodyOf } from '../../src/serve/http/openapi/schemas/fields.ts'
import { fromSchema } from './declared.ts'
import { GATEWAY_ENTRIES } from './descriptions/gateway-entries.ts'
import { AUTHORIZATION_ENTRIES, COMMON_ENTRY_FIELDS } from './descriptions/intention-entries.ts'
import { DEFAULTS_ENTRIES, ROUTING_ENTRIES } from './descriptions/proxy-entries.ts'
import { type Descriptions, FieldTables } from './field-tables.ts'
import { code, type Page, page, table } from './markdown.ts'

export interface EntryDescription {
  summary: string
  fields: Descriptions
}

const ALL: Record<ConfigKind, EntryDescription> = {
  ...DEFAULTS_ENTRIES,
  ...ROUTING_ENTRIES,
  ...AUTHORIZATION_ENTRIES,
  ...GATEWAY_ENTRIES,
}

const SUBJECTS = [
  { file: 'defaults', title: 'defaults and the mesh', entries: DEFAULTS_ENTRIES },
  { file: 'routing', title: 'routing', entries: ROUTING_ENTRIES },
  { file: 'authorization', title: 'intentions, JWTs and exports', entries: AUTHORIZATION_ENTRIES },
  { file: 'gateways', title: 'gateways', entries: GATEWAY_ENTRIES },
].map(({ entries, ...subject }) => ({ ...subject, kinds: Object.keys(entries) as ConfigKind[] }))

const declaredFields = (kind: ConfigKind) => fromSchema(bodyOf(ENTRY_FIELDS[kind])).fields!()
const isCommon = ({ name }: { name: string }) => name in COMMON_ENTRY_FIELDS

export function configEntryPages(): Page[] {
  const pages = SUBJECTS.map(({ file, title, kinds }) => {
    const tables = new FieldTables('field')
    const entries = kinds.flatMap((kind) => [
      `## ${kind}`,
      ALL[kind].summary,
      tables.table(
        kind,
        declaredFields(kind).filter((field) => !isCommon(field)),
        ALL[kind].fields,
      ),
    ])
    return page(`config-entries/${file}.md`, `Configuration entry fields: ${title}`, [
      'Every entry also has the [common fields](../config-entry-fields.md#common-fields). `[]` marks the elements of a list, and `NAME` the keys of a map.',
      ...entries,
      ...tables.sections('##'),
    ])
  })
  const kinds = SUBJECTS.flatMap(({ file, kinds }) =>
    kinds.map((kind) => [
      `[${code(kind)}](config-entries/${file}.md#${kind})`,
      ALL[kind].summary.split(/(?<=\.) /)[0]!,
    ]),
  )
  const index = page('config-entry-fields.md', 'Configuration entry fields', [
    'The fields of each kind of [configuration entry](configuration-entries.md). In HCL and JSON, a field can be spelled ' +
      'as here or in snake case: `ConnectTimeout` or `connect_timeout`. A duration is a string such as `"10s"`.',
    table(['kind', 'purpose'], kinds),
    '## Common fields',
    new FieldTables('field').table('entry', declaredFields('service-defaults').filter(isCommon), COMMON_ENTRY_FIELDS),
  ])
  return [index, ...pages]
}
