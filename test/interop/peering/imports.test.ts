/**
 * Reads of imported services (imports.suite.ts), between two Proconsul clusters and with Consul 1.16.4 on either side.
 */
import { suite } from 'node:test'
import { missing } from '../../support/secured.ts'
import { importTests } from './imports.suite.ts'

const timeout = 300_000
const skip = missing('1.16.4')

suite('imports from Proconsul into Proconsul', { timeout }, () => importTests('ours', 'ours', ['ours']))
suite('imports from Consul into Proconsul', { timeout, skip }, () => importTests('1.16.4', 'ours', ['ours', '1.16.4']))
suite('imports from Proconsul into Consul', { timeout, skip }, () => importTests('ours', '1.16.4', ['ours', '1.16.4']))
