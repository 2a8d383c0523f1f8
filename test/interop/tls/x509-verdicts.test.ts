/** Compares chain verification with a live run of Go's crypto/x509, whose verdicts differ between Go releases. */
import { spawnSync } from 'node:child_process'
import { suite } from 'node:test'
import { verdictTests } from '../../e2e/x509/verdicts.suite.ts'
import { NO_GO } from '../../support/programs.ts'

const version = spawnSync('go', ['env', 'GOVERSION'], { encoding: 'utf8' }).stdout ?? ''
const skip = NO_GO || (!/^go1\.2[67]\b/.test(version) && 'needs Go 1.27')

suite("chains verified by Go's crypto/x509", { skip }, () => verdictTests('go'))
