/** The node option `bucket`: how this node reaches the object store. The bucket's name is replicated state. */
import * as z from 'zod'

/** How a node reaches the S3-compatible store that has the cluster's bucket (`meshmq bucket set`). */
export interface BucketOptions {
  /**
   * The URL of the store. The bucket's name then goes into the path. Flag: `--bucket-endpoint`. Default:
   * `AWS_ENDPOINT_URL_S3`, `AWS_ENDPOINT_URL`, or Amazon S3 in `region`.
   */
  readonly endpoint?: string | undefined
  /**
   * The region of the bucket. Flag: `--bucket-region`. Default: `AWS_REGION`, `AWS_DEFAULT_REGION`, or `us-east-1` if
   * there is an endpoint.
   */
  readonly region?: string | undefined
  /**
   * A file in the format of `~/.aws/credentials`, which is read again when it changes. Flag:
   * `--bucket-credentials-file`. Default: `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY` and `AWS_SESSION_TOKEN`.
   */
  readonly credentialsFile?: string | undefined
  /**
   * `aws` finds credentials as the AWS SDK does, which includes roles. It needs the package
   * `@aws-sdk/credential-provider-node`. Default: none.
   */
  readonly credentials?: 'aws' | undefined
  /**
   * The limit for this node's local copies of offloaded segments. The oldest are removed first. Flag:
   * `--bucket-local-bytes`. Default: 10 GiB.
   */
  readonly localBytes?: number | undefined
}

export function isEndpoint(text: string): boolean {
  return /^https?:\/\/[^\s@?#]+$/.test(text) && URL.canParse(text)
}

export function isRegion(value: unknown): value is string {
  return typeof value === 'string' && /^[\w-]{1,63}$/.test(value)
}

const BYTES_FORM = 'must be a whole number of bytes, at least 0, without a unit'

export const bucketSchema = z
  .strictObject({
    endpoint: z
      .string()
      .refine(isEndpoint, 'must be a URL such as https://s3.example.com, without credentials')
      .optional(),
    region: z.string().refine(isRegion, 'must be the name of a region, such as eu-west-1').optional(),
    credentialsFile: z.string().min(1).optional(),
    credentials: z.literal('aws', { error: "must be 'aws'; keys belong in credentialsFile" }).optional(),
    localBytes: z.int({ error: BYTES_FORM }).min(0, { error: BYTES_FORM }).optional(),
  })
  .refine((each) => !(each.credentials && each.credentialsFile), 'takes credentials or credentialsFile, not both')
