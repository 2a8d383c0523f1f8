/** `export`, `diff` and `apply` on a Consul 1.16.4 agent. */
import { describe } from 'node:test'
import { applySuite } from '../../e2e/cli/apply.suite.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'

describe('on Consul 1.16.4', { skip: NO_CONSUL_1_16 }, () => applySuite(process.env.REAL_CONSUL_1_16))
