import CLibcrypto

// The authority at which a chain ends, the anchor, is trusted because the operator has named it. libcrypto wants a
// revocation list for it too. There is none for an intermediate authority in the bundle, whose issuer is unknown.

/// Accepts that no usable list covers the anchor. `TrustStore` then checks that no list names it.
let excuseAnchor: @convention(c) (Int32, OpaquePointer?) -> Int32 = { isFine, context in
  guard isFine == 0, let context, leasehold_is_at_anchor(context) != 0,
    coverageErrors.contains(X509_STORE_CTX_get_error(context))
  else { return isFine }
  X509_STORE_CTX_set_error(context, X509_V_OK)
  return 1
}

/// Errors that mean "not covered by a list", not "revoked".
private let coverageErrors: Set<Int32> = [
  X509_V_ERR_UNABLE_TO_GET_CRL, X509_V_ERR_UNABLE_TO_GET_CRL_ISSUER, X509_V_ERR_CRL_SIGNATURE_FAILURE,
  X509_V_ERR_CRL_NOT_YET_VALID, X509_V_ERR_CRL_HAS_EXPIRED, X509_V_ERR_KEYUSAGE_NO_CRL_SIGN,
  X509_V_ERR_DIFFERENT_CRL_SCOPE, X509_V_ERR_CRL_PATH_VALIDATION_ERROR, X509_V_ERR_UNHANDLED_CRITICAL_CRL_EXTENSION,
]
