/** Regenerates the endpoint reference at the end of docs/reference/http-api.md. */
import { endpointReference } from '../src/serve/http/openapi/reference.ts'
import { ROUTES } from '../src/serve/http/routes.ts'
import { writeReference } from './write-reference.ts'

writeReference('reference/http-api.md', endpointReference(ROUTES))
