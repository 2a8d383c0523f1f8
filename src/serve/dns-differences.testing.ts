/**
 * The known differences between our DNS responses and Consul's: those of model/intended-differences.ts, and those that
 * only the limits of UDP or the odd names of the query table provoke. For tests only.
 */
import { DIFFERENCE_LIST, type Pair } from '../model/intended-differences.ts'

/** Removes the differences that apply to all queries from two responses. */
export function withoutImprovements(given: Pair<string[]>): Pair<string[]> {
  const has = (lines: string[], start: string) => lines.some((line) => line.startsWith(start))
  const [ours, theirs] = DIFFERENCE_LIST.reduce((pair, { dns }) => dns?.(pair) ?? pair, given)
  // With udp_answer_limit 0, Consul drops all answers and we keep one.
  if (theirs[0]!.includes(' truncated ') && !has(theirs, 'answers') && has(ours, 'answers')) return [theirs, theirs]
  // Consul drops the EDNS record when it trims a response.
  return [ours.filter((line) => !line.startsWith('edns ') || has(theirs, 'edns ')), theirs]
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
