/**
 * Keeps the result of an external check when it is registered again without a status, as tools such as Ansible do at
 * each run. The default, critical, would take the instance out until the next probe.
 */
import { deepEqual } from '../../../base/data/deep-equal.ts'
import type { RegisterRequest } from '../../../model/catalog/catalog.ts'
import type { HealthCheck } from '../../../model/catalog/health.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { checkKey } from '../../store/engine/tables.ts'
import type { Env } from '../table.ts'

/** Where no checker runs a check, a registration is how its owner reports a failure, so there nothing is kept. */
export function withProbedStatus(txn: ReadTxn, body: RegisterRequest, env: Pick<Env, 'isProbed'>): RegisterRequest {
  function kept(check: HealthCheck): HealthCheck {
    if (check.Status) return check
    const key = checkKey(check.Node, check.CheckID)
    const stored = env.isProbed?.(key) ? txn.get('checks', key) : undefined
    const isSame = stored?.ServiceID === check.ServiceID && deepEqual(stored.Definition, check.Definition)
    return isSame ? { ...check, Status: stored.Status, Output: stored.Output } : check
  }
  return body.Checks?.length ? { ...body, Checks: body.Checks.map(kept) } : body
}
