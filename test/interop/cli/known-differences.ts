/** Where the output of our commands differs from that of Consul 1.16.4, and why. Some differences are intermittent. */

const EXPLAINED: [line: RegExp, why: string][] = [
  [
    /^services deregister -id=none$/,
    'deregistering an unknown service succeeds, as in earlier versions: scripts rely on it',
  ],
  [/^members/, 'the columns of earlier versions keep their position: scripts select them by number'],
  [/^operator raft transfer-leader -id/, 'Consul does not send the ID of the target server'],
  [/^config read -kind proxy-defaults/, 'the same fields in another order'],
  [/^intention get cli-web cli-kept$/, 'an unknown timestamp is omitted'],
  [/^intention create cli-web cli-db$/, 'the error for an existing intention is worded differently'],
  [
    /^intention (delete (cli-web|cli-new|nonsense)|match cli-db|get nonsense)/,
    'legacy and config entry intentions can coexist, which Consul rejects',
  ],
  [/^intention (create|check) a\/b\/c d$/, 'names cannot have a partition'],
  [/^kv (put -acquire -session=nope|delete .*-cas)/, 'the same error, worded differently'],
  [
    /^(agent -dev -datacenter|maint .*-service=none|services (export|register -name=x))/,
    'the same error, worded differently',
  ],
  [
    /^kv \w+ (twice\/\/cut|\.\.\/above)/,
    'keys are used verbatim: Consul redirects to the cleaned path and loses the value',
  ],
  [/^lock -shell=false x\/y nonexist$/, 'a command that cannot start is a failure'],
  [/^join /, 'the failed address is reported without its port'],
]

export const explain = (line: string): string | undefined => EXPLAINED.find(([lines]) => lines.test(line))?.[1]

/** Our spelling of a command line. An empty prefix may be an unset variable, so the whole store is `/`. */
export function spelledOut(args: readonly string[]): string[] {
  return args.join(' ') === 'kv delete -recurse ' ? [...args.slice(0, -1), '/'] : [...args]
}
