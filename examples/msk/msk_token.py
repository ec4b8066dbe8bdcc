"""Print a token for Amazon MSK with IAM: ``python msk_token.py REGION``.

It needs ``pip install aws-msk-iam-sasl-signer-python``, and finds credentials as AWS's own tools do.
"""

import json
import sys

from aws_msk_iam_sasl_signer import MSKAuthTokenProvider

if __name__ == "__main__":
    token, expires_at = MSKAuthTokenProvider.generate_auth_token(sys.argv[1])
    json.dump({"token": token, "expires_at": expires_at}, sys.stdout)
