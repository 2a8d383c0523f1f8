/** `npm run bench -- cost`: searches for requests that crash, freeze or fill an agent (bench/cost/README.md). */
import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { ROOT } from '../../test/support/process.ts'
import type { Finding } from './findings.ts'
import { listIds, runSuite, type SuiteOptions } from './suite.ts'

const HELP = `Usage: npm run bench -- cost [OPTIONS]

  --only TEXT      run the cases whose ID contains TEXT, in which * matches anything and a leading ^ the start; repeatable
  --skip TEXT      omit such cases; repeatable
  --list           print the IDs of the selected cases instead
  --seed N         decides which repetitive contents each field gets (1)
  --contents N     how many of them (1)
  --findings N     findings per operation, after which its other suspects are only counted (3)
  --jobs N         clusters that run at once (2)
  --via ROLE       the agent that gets HTTP and DNS requests: client or server (client)
  --checkout DIR   run the agents of another checkout
  --verbose        print each operation as it starts`

const { values } = parseArgs({
  options: {
    only: { type: 'string', multiple: true, default: [''] },
    skip: { type: 'string', multiple: true, default: [] },
    list: { type: 'boolean', default: false },
    seed: { type: 'string', default: '1' },
    contents: { type: 'string', default: '1' },
    findings: { type: 'string', default: '3' },
    jobs: { type: 'string', default: '2' },
    via: { type: 'string', default: 'client' },
    checkout: { type: 'string', default: ROOT },
    verbose: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
})

function matcher(patterns: string[]): (id: string) => boolean {
  const literal = (text: string) => text.replace(/[$()+.?[\\\]{|}]/g, '\\$&')
  const expressions = patterns.map((pattern) => new RegExp(pattern.split('*').map(literal).join('.*')))
  return (id) => expressions.some((expression) => expression.test(id))
}

const [isSelected, isSkipped] = [matcher(values.only), matcher(values.skip)]
const findings: Finding[] = []
const seconds = () => `${Math.round(process.uptime())} s`
const options: SuiteOptions = {
  checkout: resolve(values.checkout),
  via: values.via === 'server' ? 'server' : 'client',
  seed: Number(values.seed),
  contents: Number(values.contents),
  jobs: Number(values.jobs),
  findingsMax: Number(values.findings),
  climbs: true,
  replays: true,
  selects: (id) => isSelected(id) && !isSkipped(id),
  report(finding) {
    findings.push(finding)
    console.log(`${finding.kind.toUpperCase()} ${finding.id}\n    ${finding.detail.replaceAll('\n', '\n    ')}`)
  },
  progress: values.verbose ? (id) => console.log(`${seconds()}: ${id}`) : undefined,
}

// Exiting removes the agents and their data directories.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))

if (values.help) console.log(HELP)
else if (values.list) console.log(listIds(options).join('\n'))
else {
  const { cases, accepted, climbed, skipped, neverAccepted } = await runSuite(options)
  console.log(
    `${cases} cases in ${seconds()}: ${accepted} accepted, ${climbed} grown to their limit, ${skipped} suspects skipped`,
  )
  if (neverAccepted.length > 0) console.log(`writes that were never accepted: ${neverAccepted.sort().join(', ')}`)
  console.log(`${findings.length} findings`)
  process.exitCode = findings.length > 0 || cases === 0 ? 1 : 0
}
