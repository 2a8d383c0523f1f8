/**
 * Fields in which answers may differ, whatever else is in them: each with the reason. Both answers are compared without
 * these fields; all others must still be equal, and in the same order.
 */

export interface Smooth {
  /** Of `METHOD url`. */
  request: RegExp
  reason: string
  /** @param value as in the JSON; placeholders of normalize.ts are texts */
  is(name: string, value: unknown): boolean
}

const isEmpty = (value: unknown) => typeof value === 'object' && value !== null && Object.keys(value).length === 0

export const SMOOTHED: readonly Smooth[] = [
  {
    request: /./,
    reason: 'a service without a port still says so: programs read it',
    is: (name, value) => name === 'Port' && value === 0,
  },
  {
    request: /./,
    reason: 'virtual addresses come with the mesh',
    is: (name, value) =>
      /^(consul-virtual.*|(Auto|Manual)VirtualIPs)$/.test(name) || (/TaggedAddresses$/.test(name) && isEmpty(value)),
  },
  {
    request: /./,
    reason: 'upstreams and exposed paths still say what they do not have: programs read it',
    is: (name, value) =>
      (name === 'Config' && value === null) ||
      (name === 'ParsedFromCheck' && value === false) ||
      (name === 'LocalBindPort' && value === 0),
  },
  {
    request: /./,
    reason: 'towards its peers a server names the level whose log entries it applies; it has no gRPC port yet',
    is: (name, value) => /^grpc(_tls)?_port$/.test(name) || (name === 'version' && /^1\.\d+\.\d+$/.test(String(value))),
  },
  {
    request: /^GET \/v1\/(connect\/intentions|internal\/ui\/gateway-intentions)/,
    reason: 'intentions still say what they do not have, and what went: programs read it',
    is: (name, value) =>
      /^Default(Addr|Port)$/.test(name) || (/^(Description|Meta)$/.test(name) && (value === '' || value === null)),
  },
  {
    request: /\/agent\/members/,
    reason: 'members say who they are, and what they can',
    is: (name) => ['build', 'proconsul', 'ft_si'].includes(name),
  },
  {
    request: /^GET \/v1\/internal\/ui\//,
    reason: 'lists for the UI still say whose proxy a service is',
    is: (name) => name === 'ProxyFor',
  },
  {
    request: /^GET \/v1\/catalog\/gateway-services\//,
    reason: 'whether a gateway leads to a service or to a place outside comes with the destinations of the mesh',
    is: (name) => name === 'ServiceKind',
  },
  {
    request: /^GET \/v1\/operator\/raft\/configuration/,
    reason: 'how far a server is, is known once autopilot has looked',
    is: (name) => name === 'LastIndex',
  },
]

/**
 * @param text as normalize.ts makes it: head, an empty line, body
 * @param used is given the reasons that left something out
 */
export function smoothed(request: string, text: string, used: Set<Smooth>): string {
  const rules = SMOOTHED.filter((each) => each.request.test(request))
  const end = text.indexOf('\n\n')
  let body: unknown
  try {
    // Indexes and ports were numbers.
    body = JSON.parse(text.slice(end + 2).replace(/(?<=[:[,]\s*)<\w+>(?=\s*[,\]}])/g, '"$&"'))
  } catch {
    return text
  }
  return `${text.slice(0, end)}\n\n${JSON.stringify(without(body))}`

  function without(value: unknown): unknown {
    if (Array.isArray(value)) return value.map(without)
    if (typeof value !== 'object' || value === null) return value
    const kept: [string, unknown][] = []
    for (const [name, each] of Object.entries(value)) {
      const inner = without(each)
      const rule = rules.find(({ is }) => is(name, inner))
      if (rule === undefined) kept.push([name, inner])
      else used.add(rule)
    }
    return Object.fromEntries(kept)
  }
}
