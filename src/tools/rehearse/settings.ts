/** Takes the settings that shape answers from Consul's `/v1/agent/self`, since a snapshot does not hold them. */
import { fieldOf, textOf } from './mismatches.ts'

export interface AgentSettings {
  /** Consul, or Proconsul if the agent has been replaced already. */
  product: string
  /** The version of Consul that the agent is or implements. */
  version: string
  /** Of the product. */
  release: string
  isServer: boolean
  isAtLeast(major: number, minor: number): boolean
  datacenter: string
  hasAcls: boolean
  domains: string[]
  /** Not positive if DNS is off. */
  dnsPort: number
  /** `dns_config.a_record_limit`; 0 for none. */
  recordLimit: number
  /** `dns_config.use_cache`. */
  cachesDns: boolean
  /** The same settings as a configuration file. @param token the secret with which DNS is answered */
  file(token: string): Record<string, unknown>
}

/**
 * The other keys of `dns_config` cannot change an answer that is compared: they concern UDP, recursors, namespaces, or
 * which copy of the state answers. settings.test.ts lists them.
 */
export function agentSettings(self: unknown): AgentSettings {
  const debug = (...path: string[]) => fieldOf(self, 'DebugConfig', ...path) ?? undefined
  const datacenter = textOf(self, 'Config', 'Datacenter')
  const [version = '', major, minor] = /^(\d+)\.(\d+)\.\d+/.exec(textOf(self, 'Config', 'Version')) ?? []
  const proconsul = textOf(self, 'Stats', 'build', 'proconsul')
  const hasAcls = debug('ACLsEnabled') === true
  const domains = [debug('DNSDomain'), debug('DNSAltDomain')].filter(Boolean).map(String)
  const file = (token: string) => ({
    datacenter,
    primary_datacenter: debug('PrimaryDatacenter') || undefined,
    node_name: textOf(self, 'Config', 'NodeName'),
    domain: domains[0],
    alt_domain: domains[1],
    disable_http_unprintable_char_filter: debug('DisableHTTPUnprintableCharFilter'),
    translate_wan_addrs: debug('TranslateWANAddrs'),
    // Only the servers' setting counts.
    connect: { enabled: debug('ServerMode') ? debug('ConnectEnabled') : undefined },
    acl: {
      enabled: hasAcls,
      default_policy: debug('ACLResolverSettings', 'ACLDefaultPolicy') ?? debug('ACLDefaultPolicy'),
      tokens: { default: token },
      enable_key_list_policy: debug('ACLEnableKeyListPolicy'),
    },
    dns_config: {
      a_record_limit: debug('DNSARecordLimit'),
      disable_compression: debug('DNSDisableCompression'),
      enable_truncate: debug('DNSEnableTruncate'),
      enable_additional_node_meta_txt: debug('DNSNodeMetaTXT'),
      node_ttl: debug('DNSNodeTTL'),
      only_passing: debug('DNSOnlyPassing'),
      service_ttl: debug('DNSServiceTTL'),
      soa: {
        expire: debug('DNSSOA', 'Expire'),
        min_ttl: debug('DNSSOA', 'Minttl'),
        refresh: debug('DNSSOA', 'Refresh'),
        retry: debug('DNSSOA', 'Retry'),
      },
    },
  })
  return {
    product: proconsul ? 'Proconsul' : 'Consul',
    version,
    release: proconsul || version,
    isServer: fieldOf(self, 'Config', 'Server') === true,
    isAtLeast: (first, second) => Number(major) > first || (Number(major) === first && Number(minor) >= second),
    datacenter,
    hasAcls,
    domains: domains.map((domain) => domain.toLowerCase().replace(/\.?$/, '.')),
    dnsPort: Number(debug('DNSPort') ?? 0),
    recordLimit: Number(debug('DNSARecordLimit') ?? 0),
    cachesDns: debug('DNSUseCache') === true,
    file: (token) => JSON.parse(JSON.stringify(file(token))),
  }
}
