/** The known differences between our DNS responses and Consul's, with reasons. For tests only. */

/** Normalizes our response by removing the improvements that apply to all queries. */
export function withoutImprovements(ours: readonly string[], theirs: readonly string[]): string[] {
  const theirsHas = (start: string) => theirs.some((line) => line.startsWith(start))
  // An unknown address gets NXDOMAIN, as in later versions of Consul.
  if (/^question \S+\.arpa\. /i.test(ours[1] ?? '')) return ours.map((line) => line.replace(' rcode 3 ', ' rcode 2 '))
  // With udp_answer_limit 0, Consul drops all answers and we keep one.
  if (theirs[0]!.includes(' truncated ') && !theirsHas('answers') && ours.some((line) => line.startsWith('answers'))) {
    return [...theirs]
  }
  // Our SOA is owned by the branch, `service.consul.` instead of `consul.`, for resolvers that forward only that zone.
  const plain = ours.map((line) => line.replace(/^(authority|answers) \S+?( \d+ SOA ns\.)(\S+)/, '$1 $3$2$3'))
  return plain.filter((line) => {
    // Consul omits the SOA record from some negative answers.
    if (/^authority .* SOA /.test(line) || /^authority \d+ of SOA/.test(line))
      return theirsHas('authority') || theirsHas('answers')
    // Consul drops the EDNS record when it trims a response.
    if (line.startsWith('edns ')) return theirsHas('edns ')
    return true
  })
}

interface Difference {
  /** Matches lines of the query table. */
  lines: RegExp
  /** Set if the difference applies only to this agent configuration. */
  configuration?: string
  /** Set if only this Consul version differs from us. */
  version?: '1.8.7' | '1.16.4'
  why: string
}

export const DIFFERENCES: Difference[] = [
  {
    lines: /^((service|node|query|connect|ingress|addr)\.)?consul\. /i,
    why: 'an empty non-terminal gets NOERROR, because NXDOMAIN would deny the names below it',
  },
  { lines: /\.(service|query)\.\S+ TXT/i, why: 'a TXT query gets no address records' },
  {
    lines: /^(inner\d?|loop|(dot)?host)\.node\./i,
    why: 'CNAMEs are not dropped by the answer limit, and are followed with the queried type instead of ANY',
  },
  {
    lines: /^(to\w+|on\w+|ring\w|named|mixed)\.service\./i,
    why: 'the same CNAME handling, for services whose address is a host name',
  },
  {
    lines: /^(meta|plain|x)\.node\..* (TXT|ANY)/i,
    why: 'node metadata is dropped only if it does not fit',
  },
  {
    lines: /^(zeros\.node\.|10\.0\.1\.10\.)/i,
    why: '010.001.000.010 is an address here, as in earlier versions of Consul',
  },
  { lines: /^raw \w+00002904d0010180000000$/, why: 'an unknown EDNS version gets BADVERS' },
  { lines: /^spaced\.service\.\S+ SRV/i, why: "Go's resolver fails on a target with a space, so it is an .addr name" },
  { lines: /^(alt\.example|sub\.consul)\. /i, why: 'the alternative domain has an SOA record of its own' },
  {
    lines: /\.(alt\.example|sub\.consul)\. |^CONSUL\. /,
    version: '1.8.7',
    why: 'names in the answer use the domain of the question, as in 1.16.4',
  },
  {
    lines: /\.addr\.consul\. /i,
    version: '1.8.7',
    why: 'an address of another type than queried goes in the additional section, as in 1.16.4',
  },
  {
    lines: /^many\.service\.consul\. SRV edns=/,
    configuration: 'uncompressed',
    why: 'the EDNS record counts towards the size limit without compression',
  },
]

/** @returns the reason for a known difference, or undefined if the responses should match */
export function explain(line: string, context: { configuration: string; version: string }): string | undefined {
  return DIFFERENCES.find(
    ({ lines, configuration, version }) =>
      lines.test(line) &&
      (configuration ?? context.configuration) === context.configuration &&
      (version ?? context.version) === context.version,
  )?.why
}
