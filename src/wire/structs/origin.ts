/** The field with which the arguments of an RPC say why they remove something. The log has it in a stamp instead. */
import type { Cause, Origin } from '../../model/catalog/origin.ts'
import { optional, struct, text, textOf } from '../schema.ts'

export const WITH_ORIGIN = {
  Origin: optional(struct<Origin>({ Cause: textOf<Cause>(), AccessorID: text, Address: text })),
}
