/** Codecs of `Operator.Diagnose`. */
import type { DiagnoseReply, DiagnoseRequest } from '../../model/cluster/diagnostics.ts'
import { bool, struct, text } from '../schema.ts'
import { TO_DATACENTER } from './query.ts'

export const diagnoseRequest = struct<DiagnoseRequest>({ ...TO_DATACENTER, Token: text, Brief: bool, From: text })

export const diagnoseReply = struct<DiagnoseReply>({ Report: text })
