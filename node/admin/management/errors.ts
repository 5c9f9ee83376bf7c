/** The error responses of the management API, with RabbitMQ's status codes and bodies. */

/** Thrown by a route to end the request with this response. */
export class ApiError extends Error {
  readonly status: number
  readonly body: object

  constructor(status: number, body: { readonly reason: string; readonly [field: string]: unknown }) {
    super(body.reason)
    this.status = status
    this.body = body
  }
}

export function badRequest(reason: string, error = 'bad_request'): ApiError {
  return new ApiError(400, { error, reason })
}

/** RabbitMQ spells the error `not_authorized` here, but `not_authorised` for a missing permission. */
export function notAuthenticated(): ApiError {
  return new ApiError(401, { error: 'not_authorized', reason: 'Not_Authorized' })
}

export function notPermitted(reason: string): ApiError {
  return new ApiError(401, { error: 'not_authorised', reason })
}

export function notFound(reason = 'Not Found'): ApiError {
  return new ApiError(404, { error: 'Object Not Found', reason })
}

export function unavailable(reason: string): ApiError {
  return new ApiError(503, { error: 'service_unavailable', reason })
}

export function checkFailed(reason: string, details: object = {}): ApiError {
  return new ApiError(503, { status: 'failed', reason, ...details })
}
