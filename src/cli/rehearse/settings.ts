/** Takes the settings that shape answers from Consul's `/v1/agent/self`, since a snapshot does not hold them. */
import { fieldOf, textOf } from './mismatches.ts'

export interface AgentSettings {
  version: string
  isAtLeast(major: number, minor: number): boolean
  datacenter: string
  hasAcls: boolean
  domains: string[]
  /** Not positive if DNS is off. */
  dnsPort: number
  /** `dns_config.a_record_limit`; 0 for none. */
  recordLimit: number
  /** The same settings as a configuration file. @param token the secret with which DNS is answered */
  file(token: string): Record<string, unknown>
}

export function agentSettings(self: unknown): AgentSettings {
  const debug = (...path: string[]) => fieldOf(self, 'DebugConfig', ...path) ?? undefined
  const datacenter = textOf(self, 'Config', 'Datacenter')
  const [version = '', major, minor] = /^(\d+)\.(\d+)\.\d+/.exec(textOf(self, 'Config', 'Version')) ?? []
  const hasAcls = debug('ACLsEnabled') === true
  const domains = [debug('DNSDomain'), debug('DNSAltDomain')].filter(Boolean).map(String)
  const file = (token: string) => ({
    datacenter,
    primary_datacenter: debug('PrimaryDatacenter') || undefined,
    node_name: textOf(self, 'Config', 'NodeName'),
    domain: domains[0],
    alt_domain: domains[1],
    disable_http_unprintable_char_filter: debug('DisableHTTPUnprintableCharFilter'),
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
    version,
    isAtLeast: (first, second) => Number(major) > first || (Number(major) === first && Number(minor) >= second),
    datacenter,
    hasAcls,
    domains: domains.map((domain) => domain.toLowerCase().replace(/\.?$/, '.')),
    dnsPort: Number(debug('DNSPort') ?? 0),
    recordLimit: Number(debug('DNSARecordLimit') ?? 0),
    file: (token) => JSON.parse(JSON.stringify(file(token))),
  }
}
