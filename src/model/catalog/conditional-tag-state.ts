/** An element of `/v1/agent/conditional-tags`. It omits the probe's settings, which may hold secrets. */
export interface ConditionalTagState {
  ServiceID: string
  ServiceName: string
  Tag: string
  /** Whether the instance has the tag now. */
  Present: boolean
  /** The probe's type, as that of a check. */
  Type: string
  /** The output of the last result that reached its threshold; "" before the first. */
  Output: string
}
