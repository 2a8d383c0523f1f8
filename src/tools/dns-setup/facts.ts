/** What `consul dns setup` knows about a host, and what it plans. `-format=json` prints the plan's fields. */

export type Resolver = 'systemd-resolved' | 'dnsmasq'

export interface Agent {
  /** The IP address of its DNS server. */
  host: string
  port: number
  /** Without the final dot. */
  domains: string[]
  /** Those that are known. They are looked up only for a domain that may have other names too. */
  datacenters: string[]
  /** The outcome of a query for the first domain that it does not answer. */
  failure?: { domain: string; outcome: string } | undefined
  /** It answers, but finds not even the servers, as happens without a DNS token. */
  seesNothing: boolean
}

export interface Facts extends HostFacts {
  agent: Agent
}

export interface HostFacts {
  /** 0 if systemd does not run. */
  systemdVersion: number
  /** The resolvers whose units are active. */
  running: Resolver[]
  /** Those of /etc/resolv.conf, in order. */
  nameservers: string[]
  /** The domains in which the host looks up short names. */
  searchDomains: string[]
  /** The host's IP addresses. */
  addresses: string[]
  interfaces: string[]
  /** Those of `ip`, `iptables`, `docker` and `podman` that are installed. */
  programs: string[]
  /** systemd-resolved has no other servers than its `FallbackDNS`. */
  usesFallback?: boolean
  /** The options of dnsmasq, except ours, as lines of its configuration. */
  dnsmasqLines: string[]
  /** Why dnsmasq would not start again with the configuration that it has now. */
  dnsmasqError?: string | undefined
  /** The text of each file that exists at one of our paths. */
  files: Files
  /** The text of Docker's daemon.json, or "". */
  dockerSettings: string
}

/** Texts by path. */
export type Files = Record<string, string>

export interface Request {
  /** Undefined keeps what an earlier run has set up. */
  containers: boolean | undefined
  /** Further interfaces on which containers are. */
  bridges: readonly string[]
}

export interface Plan {
  Resolver?: Resolver
  /** The agent's DNS address. */
  Agent?: string
  Domains?: string[]
  /** The name server for containers. */
  ContainerAddress?: string
  /** All of our files afterwards. */
  Files: Files
  /** Our files that are no longer needed. */
  Remove: string[]
  /** Why the command cannot help. The plan then changes nothing. */
  Obstacle?: string
  /** What the operator has to do. */
  Steps: string[]
  Warnings: string[]
}
