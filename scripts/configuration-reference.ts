/** Regenerates the key reference at the end of docs/configuration.md. */
import { referenceText } from '../src/agent/config/reference.ts'
import { writeReference } from './write-reference.ts'

writeReference('configuration.md', referenceText())
