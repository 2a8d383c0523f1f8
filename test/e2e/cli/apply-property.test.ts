/** The property of `export`, `diff` and `apply` for one pair of states. test/system/apply runs many more. */
import { test } from 'node:test'
import { checkProperty } from '../../support/apply/property.ts'

test('killed applies converge', (context) => checkProperty(context, 1))
