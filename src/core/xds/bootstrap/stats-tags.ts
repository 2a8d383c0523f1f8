/** The tags of Envoy's metrics. Dashboards depend on their names and on what they remove from a metric's name. */
import type { TagSpecifier } from '../../../model/envoy/types.ts'
import type { BootstrapOptions } from './options.ts'

const LABEL = '[^.]+'

/**
 * A tag's pattern has two groups: Envoy removes the first from the metric's name, and the second is the tag's value.
 * @returns a function that gives the pattern of a label, as a group if it is the one to capture
 */
const capturing =
  (captured: string) =>
  (name: string, pattern = LABEL) =>
    name === captured ? `(${pattern})` : pattern

/** Matches `[HASH~][SUBSET.]SERVICE.NAMESPACE.[PARTITION.]DATACENTER.ROUTING_TYPE.TRUST_DOMAIN.consul.` */
function clusterPattern(tag: string): string {
  const label = capturing(tag)
  const prefix = `(?:${label('custom_hash')}~)?(?:${label('service_subset')}\\.)?`
  const scope = `${label('namespace')}\\.(?:${label('partition')}\\.)?${label('datacenter')}`
  const target = label('target', `${prefix}${label('service')}\\.${scope}`)
  // In the cluster of a peer's service, the peer's name takes the datacenter's place.
  const routingType = tag === 'partition' || tag === 'datacenter' ? 'internal[^.]*' : label('routing_type')
  return `(${label('full_target', `${target}\\.${routingType}\\.${label('trust_domain')}`)}\\.consul\\.)`
}

const CLUSTER_TAGS = [
  ...['custom_hash', 'service_subset', 'service', 'namespace', 'partition', 'datacenter'],
  ...['peer', 'routing_type', 'trust_domain', 'target', 'full_target'],
]

const DESTINATION_TAGS = CLUSTER_TAGS.map((tag) => ({
  tag_name: `consul.destination.${tag}`,
  regex:
    tag === 'peer'
      ? `^cluster\\.(${LABEL}\\.(?:${LABEL}\\.)?(${LABEL})\\.external\\.${LABEL}\\.consul\\.)`
      : `^cluster\\.(?:passthrough~)?${clusterPattern(tag)}`,
}))

/** The names that Consul 1.9 replaced. */
const DEPRECATED_TAGS = CLUSTER_TAGS.filter((tag) => tag !== 'partition' && tag !== 'peer').map((tag) => ({
  tag_name: `consul.${tag}`,
  regex: `^cluster\\.${clusterPattern(tag)}`,
}))

/**
 * Listeners' stat prefixes: `upstream.SERVICE.NAMESPACE.PARTITION.DATACENTER`,
 * `upstream_peered.SERVICE.NAMESPACE.PEER`.
 */
const UPSTREAM_TAGS = Object.entries({
  service: '(?:_peered)?',
  datacenter: '',
  peer: '_peered',
  namespace: '(?:_peered)?',
  partition: '',
}).map(([tag, suffix]) => {
  const label = capturing(tag)
  const rest = tag === 'peer' ? `\\.${label('peer')}` : `(?:\\.${label('partition')})?\\.${label('datacenter')}`
  return {
    tag_name: `consul.upstream.${tag}`,
    regex: `^(?:tcp|http)\\.upstream${suffix}\\.(${label('service')}(?:\\.${label('namespace')})?${rest}\\.)`,
  }
})

/** @param configured `name=value`, or `name` for the value 1. Each replaces the default tag of its name. */
export function statsTags(options: BootstrapOptions, configured: readonly string[]): TagSpecifier[] {
  const own = configured.map((text) => {
    const [name = '', ...value] = text.split('=')
    return { tag_name: name.toLowerCase(), fixed_value: value.length === 0 ? '1' : value.join('=') }
  })
  const source = Object.entries({
    local_cluster: options.cluster,
    'consul.source.service': options.service,
    'consul.source.namespace': options.namespace || 'default',
    'consul.source.partition': options.partition || 'default',
    'consul.source.datacenter': options.datacenter,
  }).flatMap(([tag_name, fixed_value]) => (fixed_value === '' ? [] : [{ tag_name, fixed_value }]))
  const defaults = [
    ...DESTINATION_TAGS,
    ...UPSTREAM_TAGS,
    ...(options.omitDeprecatedTags ? [] : DEPRECATED_TAGS),
    ...source,
  ]
  const replaced = new Set(own.map((tag) => tag.tag_name))
  return [...own, ...defaults.filter((tag) => !replaced.has(tag.tag_name))]
}
