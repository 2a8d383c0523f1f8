/** Where our commands say something else than those of Consul 1.16.4, and why. An entry may be about a difference that comes and goes. */

const EXPLAINED: [line: RegExp, why: string][] = [
  [
    /^services deregister -id=none$/,
    'removing what is not there succeeds, as in earlier versions: scripts do it to be sure',
  ],
  [/^members/, 'columns of earlier versions keep their place: scripts take them by number'],
  [/^operator raft transfer-leader -id/, 'theirs does not pass on which server shall lead'],
  [/^config read -kind proxy-defaults/, 'the same fields in another order'],
  [/^intention get cli-web cli-kept$/, 'a time that nobody knows is left out'],
  [/^intention create cli-web cli-db$/, 'an intention that exists is told by its own words'],
  [
    /^intention (delete (cli-web|cli-new|nonsense)|match cli-db|get nonsense)/,
    'old and new intentions live side by side: theirs refuse each other',
  ],
  [/^intention (create|check) a\/b\/c d$/, 'there are no partitions that a name could be in'],
  [/^kv (put -acquire -session=nope|delete .*-cas)/, 'the same refusal in other words'],
  [
    /^(agent -dev -datacenter|maint .*-service=none|services (export|register -name=x))/,
    'the same refusal in other words',
  ],
  [
    /^kv \w+ (twice\/\/cut|\.\.\/above)/,
    'keys are taken as they are: theirs send the client elsewhere, where the value is lost',
  ],
  [/^join /, 'the address that failed is told without its port'],
]

export const explain = (line: string): string | undefined => EXPLAINED.find(([lines]) => lines.test(line))?.[1]
