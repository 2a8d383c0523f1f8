/** Records each HTTP request in the audit log under the path by which it is routed, however the client spelled it. */
import type { HttpHandler, HttpRequest, HttpResponse } from '../../host/host.ts'
import type { Auditor, RoutedTarget } from './framework/audit.ts'
import type { Route } from './framework/endpoint.ts'
import { decodePath, escapePath, pathOf } from './framework/params.ts'
import { makeRouter, READ_METHODS, type Router, routeOfWrite } from './framework/router.ts'
import { ROUTES } from './routes.ts'

export function audited(handle: HttpHandler, audit: Auditor): HttpHandler {
  const router = makeRouter(ROUTES)
  return (request) => {
    const record = audit(request, routedTarget(router, request))
    const finish = (response: HttpResponse): HttpResponse => {
      record(response.status)
      return response
    }
    const response = handle(request)
    return response instanceof Promise ? response.then(finish) : finish(response)
  }
}

function routedTarget(router: Router, { method, url }: HttpRequest): RoutedTarget | undefined {
  const decoded = decodePath(pathOf(url.split('?', 1)[0]!), false)
  if ('error' in decoded) return undefined
  const write = READ_METHODS.has(method) ? undefined : routeOfWrite(router, method, decoded.path)
  const route = write?.route ?? router.find(decoded.path)
  return { path: escapePath(write?.path ?? decoded.path), parameters: () => parametersOf(route) }
}

/** Every endpoint takes these, declared or not. */
const COMMON_PARAMETERS = ['dc', 'datacenter', 'token']

function parametersOf(route: Route | undefined): string[] {
  if (route === undefined) return []
  const { methods, subpaths = {} } = route.endpoint
  const operations = [methods, ...Object.values(subpaths)].flatMap((each) => Object.values(each))
  return [...COMMON_PARAMETERS, ...operations.flatMap(({ parameters = [] }) => parameters)]
}
