/**
 * Records what Go's client does in each case. GO names the `go` command, which should be Go 1.20, as in Consul 1.16.4's
 * go.mod:
 *
 *   GO=go1.20.12 npx node --conditions=proconsul-source test/e2e/http-client/record.ts
 */
import { execFile, execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { CASES } from './cases.ts'
import { type Outcome, startServer } from './server.ts'

const go = process.env.GO || 'go'
const server = await startServer(CASES)
const running = promisify(execFile)(go, ['run', 'oracle.go'], { cwd: import.meta.dirname })
running.child.stdin!.end(JSON.stringify(Object.values(CASES).map(server.requestOf)))
const results = JSON.parse((await running.finally(server.close)).stdout) as Omit<Outcome, 'requests'>[]
const outcomes = Object.entries(CASES).map(([name, each], i) => [name, server.outcomeOf(each, results[i]!)])
const version = execFileSync(go, ['env', 'GOVERSION'], { encoding: 'utf8' }).trim()
const recording = { version, outcomes: Object.fromEntries(outcomes) }
writeFileSync(join(import.meta.dirname, 'testdata/go.json'), `${JSON.stringify(recording, null, 2)}\n`)
