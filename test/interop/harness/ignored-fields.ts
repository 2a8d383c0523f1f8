/**
 * JSON fields that may differ between Proconsul and Consul, each with its reason. They are removed from both responses
 * before comparing; all other fields must still be equal and in the same order.
 */

export interface IgnoredField {
  /** Matched against `METHOD url`. */
  request: RegExp
  reason: string
  /** @param value the JSON value; the placeholders of normalize.ts are strings */
  is(name: string, value: unknown): boolean
}

const isEmpty = (value: unknown) => typeof value === 'object' && value !== null && Object.keys(value).length === 0

export const IGNORED_FIELDS: readonly IgnoredField[] = [
  {
    request: /./,
    reason: 'Proconsul keeps a zero Port, which clients read',
    is: (name, value) => name === 'Port' && value === 0,
  },
  {
    request: /./,
    reason: 'virtual IPs are part of the service mesh',
    is: (name, value) =>
      /^(consul-virtual.*|(Auto|Manual)VirtualIPs)$/.test(name) || (/TaggedAddresses$/.test(name) && isEmpty(value)),
  },
  {
    request: /./,
    reason: 'Proconsul keeps the zero values of upstreams and exposed paths, which clients read',
    is: (name, value) =>
      (name === 'Config' && value === null) ||
      (name === 'ParsedFromCheck' && value === false) ||
      (name === 'LocalBindPort' && value === 0),
  },
  {
    request: /./,
    reason:
      'a server advertises the Consul version whose log entries it can apply, and its gRPC ports depend on the test',
    is: (name, value) => /^grpc(_tls)?_port$/.test(name) || (name === 'version' && /^1\.\d+\.\d+$/.test(String(value))),
  },
  {
    request: /^GET \/v1\/(connect\/intentions|internal\/ui\/gateway-intentions)/,
    reason: 'Proconsul keeps the empty and deprecated fields of intentions, which clients read',
    is: (name, value) =>
      /^Default(Addr|Port)$/.test(name) || (/^(Description|Meta)$/.test(name) && (value === '' || isEmpty(value))),
  },
  {
    request: /\/agent\/members/,
    reason: 'member tags name the implementation, its features and its cluster',
    is: (name) => ['build', 'proconsul', 'proconsul_ft', 'proconsul_cluster', 'proconsul_data', 'ft_si'].includes(name),
  },
  {
    request: /^GET \/v1\/internal\/ui\//,
    reason: 'the UI lists still include ProxyFor',
    is: (name) => name === 'ProxyFor',
  },
]

/**
 * @param text as produced by normalize.ts: head, empty line, body
 * @param used collects the rules that removed a field
 */
export function withoutIgnoredFields(request: string, text: string, used: Set<IgnoredField>): string {
  const rules = IGNORED_FIELDS.filter((each) => each.request.test(request))
  const end = text.indexOf('\n\n')
  let body: unknown
  try {
    // Quote the placeholders that replaced numbers (indexes and ports).
    body = JSON.parse(text.slice(end + 2).replace(/(?<=[:[,]\s*)<\w+>(?=\s*[,\]}])/g, '"$&"'))
  } catch {
    return text
  }
  return `${text.slice(0, end)}\n\n${JSON.stringify(without(body))}`

  function without(value: unknown): unknown {
    if (Array.isArray(value)) return value.map(without)
    if (typeof value !== 'object' || value === null) return value
    const remaining: [string, unknown][] = []
    for (const [name, each] of Object.entries(value)) {
      const inner = without(each)
      const rule = rules.find(({ is }) => is(name, inner))
      if (rule === undefined) remaining.push([name, inner])
      else used.add(rule)
    }
    return Object.fromEntries(remaining)
  }
}
