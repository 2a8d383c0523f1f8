/**
 * Confirms in a response that a request's feature (model/features.ts) took effect. Agents ignore query parameters that
 * they do not know, so a client can detect an older agent only by the absence of this header
 * (api/transport/features.ts).
 */
import type { HttpResponse } from '../../../host/host.ts'
import { FEATURE_HEADER, type Feature } from '../../../model/features.ts'

/**
 * Call it only once the servers are known to have honoured the feature, by the feature gate or by their reply. Use it
 * for every regular result, including 404 and `false`.
 */
export function confirmFeature(response: HttpResponse, feature: Feature): HttpResponse {
  response.headers.push(FEATURE_HEADER, feature)
  return response
}
