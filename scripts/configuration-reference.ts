/** Regenerates the key reference at the end of docs/reference/configuration.md. */
import { referenceText } from '../src/agent/config/reference.ts'
import { writeReference } from './write-reference.ts'

writeReference('reference/configuration.md', referenceText())
