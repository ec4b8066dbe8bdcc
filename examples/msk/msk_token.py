"""Print a token for Amazon MSK with IAM: ``python msk_token.py REGION``.

It needs ``pip install aws-msk-iam-sasl-signer-python``, and finds credentials as AWS's own tools do.
"""

import json
import sys

from aws_msk_iam_sasl_signer import MSKAuthTokenProvider
from botocore.credentials import CredentialProvider, Credentials
from botocore.session import Session


class NamedSession(CredentialProvider):
    """Assumes each role with the same session name, unless you have set one.

    The name is a part of the Kafka principal, and a broker ends a connection that renews its login as another
    principal. By default, the name has the current second.
    """

    def load(self) -> Credentials:
        session = Session()
        profiles = session.full_config["profiles"]
        profiles.setdefault("default", {})  # a pod's role comes from variables, without any profile
        for profile in profiles.values():
            profile.setdefault("role_session_name", "surecount")
        return session.get_credentials()


if __name__ == "__main__":
    token, expires_at = MSKAuthTokenProvider.generate_auth_token_from_credentials_provider(sys.argv[1], NamedSession())
    json.dump({"token": token, "expires_at": expires_at}, sys.stdout)
