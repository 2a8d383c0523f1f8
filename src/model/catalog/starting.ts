/** A check is critical until its first result. This tells that state from a failure, for the servers and the web UI. */

export interface StoredCheck {
  Status: string
  Output: string
  Type?: string
  CreateIndex?: number
  ModifyIndex?: number
}

/** Whether the check says nothing of a result. Nothing runs a check that has no type. */
export function lacksResult({ Status, Output, Type }: StoredCheck): boolean {
  return Status === 'critical' && Output === '' && Boolean(Type)
}

/** A failure may have no output either, but it modifies the check. */
export function awaitsFirstResult(check: StoredCheck): boolean {
  return lacksResult(check) && check.CreateIndex === check.ModifyIndex
}
