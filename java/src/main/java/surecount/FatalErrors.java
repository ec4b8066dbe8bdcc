package surecount;

import java.lang.instrument.ClassFileTransformer;
import java.lang.instrument.Instrumentation;
import java.lang.instrument.UnmodifiableClassException;
import java.security.ProtectionDomain;
import org.apache.flink.core.security.FlinkSecurityManager;
import org.apache.flink.shaded.asm9.org.objectweb.asm.ClassReader;
import org.apache.flink.shaded.asm9.org.objectweb.asm.ClassVisitor;
import org.apache.flink.shaded.asm9.org.objectweb.asm.ClassWriter;
import org.apache.flink.shaded.asm9.org.objectweb.asm.MethodVisitor;
import org.apache.flink.shaded.asm9.org.objectweb.asm.Opcodes;

/**
 * A Java agent that lets a JobManager or TaskManager exit after a fatal error.
 *
 * <p>Flink removes the security manager before it exits. From Java 24 on, that call always throws, so the process lives
 * on, out of service (FLINK-36902). These versions have no security manager to remove, so the agent drops the call.
 */
public final class FatalErrors {

    private static final int WITHOUT_SECURITY_MANAGER = 24;
    private static final String EXITING_CLASS = "org/apache/flink/core/security/FlinkSecurityManager";
    private static final String EXITING_METHOD = "forceProcessExit";

    private FatalErrors() {}

    /** The JVM calls this before the main class, if {@code -javaagent} names this jar. */
    public static void premain(String options, Instrumentation instrumentation) throws UnmodifiableClassException {
        if (Runtime.version().feature() < WITHOUT_SECURITY_MANAGER) {
            return;
        }
        // An ahead-of-time cache has loaded the class already, so it is transformed again. A transformer that stayed
        // would make the JVM read each cached class from its jar.
        ClassFileTransformer transformer = new Transformer();
        Class<?> exiting = FlinkSecurityManager.class;
        instrumentation.addTransformer(transformer, true);
        instrumentation.retransformClasses(exiting);
        instrumentation.removeTransformer(transformer);
    }

    private static final class Transformer implements ClassFileTransformer {

        @Override
        public byte[] transform(ClassLoader loader, String path, Class<?> old, ProtectionDomain domain, byte[] bytes) {
            if (!EXITING_CLASS.equals(path)) {
                return null;
            }
            ClassWriter writer = new ClassWriter(0);
            ClassVisitor methods = new ClassVisitor(Opcodes.ASM9, writer) {
                @Override
                public MethodVisitor visitMethod(int access, String name, String type, String generic, String[] thrown) {
                    MethodVisitor method = super.visitMethod(access, name, type, generic, thrown);
                    return name.equals(EXITING_METHOD) ? new WithoutTheCall(method) : method;
                }
            };
            new ClassReader(bytes).accept(methods, 0);
            return writer.toByteArray();
        }
    }

    private static final class WithoutTheCall extends MethodVisitor {

        WithoutTheCall(MethodVisitor method) {
            super(Opcodes.ASM9, method);
        }

        @Override
        public void visitMethodInsn(int opcode, String owner, String name, String type, boolean isInterface) {
            if (owner.equals("java/lang/System") && name.equals("setSecurityManager")) {
                super.visitInsn(Opcodes.POP); // the call's argument
            } else {
                super.visitMethodInsn(opcode, owner, name, type, isInterface);
            }
        }
    }
}
