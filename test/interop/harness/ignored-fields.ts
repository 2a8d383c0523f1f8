/**
 * JSON fields that may differ between Proconsul and Consul, each with its reason. They are removed from both responses
 * before comparing; all other fields must still be equal and in the same order.
 */
import { DIFFERENCE_LIST, withoutFields } from '../../../src/model/intended-differences.ts'

export interface IgnoredField {
  /** Matched against the URL. */
  url: RegExp
  reason: string
  /** @param value the JSON value; the placeholders of normalize.ts are strings */
  is(name: string, value: unknown): boolean
}

export const IGNORED_FIELDS: readonly IgnoredField[] = [
  ...DIFFERENCE_LIST.flatMap(({ url, what, field }) => (url && field ? { url, reason: what, is: field } : [])),
  {
    url: /./,
    reason: 'each cluster assigns its own virtual IPs',
    is: (name) => /^(consul-virtual.*|(Auto|Manual)VirtualIPs)$/.test(name),
  },
  {
    url: /./,
    reason:
      'a server advertises the Consul version whose log entries it can apply, and its gRPC ports depend on the test',
    is: (name, value) => /^grpc(_tls)?_port$/.test(name) || (name === 'version' && /^1\.\d+\.\d+$/.test(String(value))),
  },
  {
    url: /\/agent\/members/,
    reason: 'member tags name the implementation, its features and its cluster',
    is: (name) =>
      ['build', 'proconsul', 'proconsul_ft', 'proconsul_v', 'proconsul_cluster', 'proconsul_data', 'ft_si'].includes(
        name,
      ),
  },
  {
    url: /^\/v1\/internal\/ui\//,
    reason: 'the UI lists still include ProxyFor',
    is: (name) => name === 'ProxyFor',
  },
]

/**
 * @param text as produced by normalize.ts: head, empty line, body
 * @param used collects the rules that removed a field
 */
export function withoutIgnoredFields(request: string, text: string, used: Set<IgnoredField>): string {
  const rules = IGNORED_FIELDS.filter((each) => each.url.test(request.slice(request.indexOf(' ') + 1)))
  const end = text.indexOf('\n\n')
  let body: unknown
  try {
    // Quote the placeholders that replaced numbers (indexes and ports).
    body = JSON.parse(text.slice(end + 2).replace(/(?<=[:[,]\s*)<\w+>(?=\s*[,\]}])/g, '"$&"'))
  } catch {
    return text
  }
  const rest = withoutFields(body, (name, value) => {
    const rule = rules.find(({ is }) => is(name, value))
    if (rule !== undefined) used.add(rule)
    return rule !== undefined
  })
  return `${text.slice(0, end)}\n\n${JSON.stringify(rest)}`
}
