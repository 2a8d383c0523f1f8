/** Regenerates the endpoint reference at the end of docs/http-api.md. */
import { endpointReference } from '../src/serve/http/openapi/reference.ts'
import { ROUTES } from '../src/serve/http/routes.ts'
import { writeReference } from './write-reference.ts'

writeReference('http-api.md', endpointReference(ROUTES))
