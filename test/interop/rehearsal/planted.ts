/** Differences to plant in our handlers. As a preloaded module, it patches in the one that PLANTED names. */
import { readFileSync } from 'node:fs'
import { registerHooks, stripTypeScriptTypes } from 'node:module'

const HTTP = 'serve/http/endpoints'

export const PLANTED: Record<string, [file: string, from: string, to: string, reported: string]> = {
  'a tag is ignored': [
    `${HTTP}/catalog/catalog.ts`,
    "TagFilter: params.has('tag')",
    'TagFilter: false',
    'catalog/service/*?tag: [] is only in Proconsul',
  ],
  'a node is missing': [
    `${HTTP}/catalog/catalog.ts`,
    'reply.Nodes ?? []',
    "reply.Nodes.filter(({ Node }) => Node !== 'n2')",
    'catalog/nodes: [] is only in Consul',
  ],
  'a warning counts as passing': [
    `${HTTP}/catalog/health.ts`,
    "check.Status === 'passing'",
    "check.Status !== 'critical'",
    'health/service/*?passing: [] is only in Proconsul',
  ],
  "a key's flags lose their last bit": [
    'wire/json/rows.ts',
    '{entry.Flags}',
    '{entry.Flags & ~1n}',
    'kv/*?recurse: [].Flags differs',
  ],
  'the separator is ignored': [`${HTTP}/kv/kv.ts`, 'Seperator: separator', "Seperator: ''", 'kv/*?keys&separator: '],
  "a config entry's metadata is wrong": [
    `${HTTP}/mesh/config.ts`,
    'configEntryJson(Entry,',
    "configEntryJson({ ...Entry, Meta: { owner: '' } },",
    'config/*/*: Meta.* differs',
  ],
  'a chain has another timeout': [
    'core/discovery-chain/discovery-chain.ts',
    'Nanos = 5e9',
    'Nanos = 4e9',
    'Chain.Nodes.*.Resolver.ConnectTimeout differs',
  ],
  'an intention is inverted': [
    `${HTTP}/mesh/intention.ts`,
    '{Allowed}}',
    '{!Allowed}}',
    'check?destination&source: Allowed differs',
  ],
  'a reader may write keys': [
    `${HTTP}/acl/acl.ts`,
    'access.resource, access.access,',
    "access.resource, access.resource === 'key' ? 'read' : access.access,",
    'authorize: [].Allow differs',
  ],
  'DNS has another weight for a warning': [
    'core/dns/answer.ts',
    '(Service.Weights?.Warning ?? 1)',
    '7',
    'DNS SRV *.service: Answers[]',
  ],
}

const [file, from, to] = PLANTED[process.env.PLANTED ?? ''] ?? []
if (file && from && to) {
  registerHooks({
    load(url, context, next) {
      if (!url.endsWith(`/src/${file}`)) return next(url, context)
      const source = readFileSync(new URL(url), 'utf8')
      if (!source.includes(from)) throw new Error(`${file} no longer contains ${from}`)
      return { format: 'module', source: stripTypeScriptTypes(source.replaceAll(from, to)), shortCircuit: true }
    },
  })
}
