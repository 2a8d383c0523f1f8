/** Wire structs of health checks (docs/internals/rpc.md). */
import * as health from '../../model/catalog/health.ts'
import type { Codec } from '../schema.ts'
import { codecOf } from './fields.ts'

export const healthCheck: Codec<health.HealthCheck> = codecOf(health.healthCheck)
