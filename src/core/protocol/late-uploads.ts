/**
 * A late upload is the part of a request body that follows a complete 2xx response. The node
 * forwards it to listeners with the feature `late-uploads`, for at most this long.
 */
export const LATE_UPLOAD_MS_MAX = 10_000
