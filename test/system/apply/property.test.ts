/** The property of `export`, `diff` and `apply` (test/support/apply/property.ts), with many seeds. */
import { test } from 'node:test'
import { checkProperty } from '../../support/apply/property.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'

const SEEDS = 20

test('killed applies converge on Proconsul', (context) => checkProperty(context, SEEDS))

test('killed applies converge on Consul 1.16.4', { skip: NO_CONSUL_1_16 }, (context) =>
  checkProperty(context, SEEDS, process.env.REAL_CONSUL_1_16),
)
