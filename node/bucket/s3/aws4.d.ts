/** Type declarations for the package `aws4`, which has none of its own. */
declare module 'aws4' {
  interface Request {
    readonly service: string
    readonly region: string
    readonly method: string
    readonly host: string
    readonly path: string
    readonly headers: Readonly<Record<string, string>>
  }
  export function sign(request: Request, credentials: { readonly accessKeyId: string }): Request
}
